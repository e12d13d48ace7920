package redlock_test

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// host is the machine of one Locker of the table. It can be killed, which ends its connections. It can also be cut off
// from nodes, which then take its connections for open and go on counting it as a listener.
type host struct {
	life context.Context
	kill context.CancelFunc
	// ended ends the subscriptions whose end the nodes have not heard of.
	ended context.Context

	mu        sync.Mutex
	cutNodes  int             // It does not reach the first so many nodes.
	lockerID  string          // All values of its Locker begin with this.
	requested map[string]bool // It has asked a node to keep these values for longer than the MaxTTL.
	// requestedOnThirdNode has those of the values for which it has asked the third node.
	requestedOnThirdNode []string
}

func newHost(ended context.Context) *host {
	h := &host{ended: ended, requested: make(map[string]bool)}
	h.life, h.kill = context.WithCancel(ended)
	return h
}

func (h *host) cut(nodes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cutNodes = nodes
}

func (h *host) isCutFrom(m *master) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return m.number <= h.cutNodes
}

func (h *host) reaches(m *master) bool { return h.life.Err() == nil && !h.isCutFrom(m) }

// note notes the values in commands that leave the host for a master.
func (h *host) note(m *master, commands [][]any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, words := range commands {
		command, _ := node.ParseCommand(words)
		for _, req := range command.Requests {
			if !protocol.MaySetKey(&req) && !protocol.IsExtension(req.Op) {
				continue
			}
			for _, entry := range append(req.All, protocol.Entry{Value: req.Value}) {
				if entry.Value == "" {
					continue
				}
				h.lockerID = entry.Value[:protocol.LockerIDLength]
				h.requested[entry.Value] = h.requested[entry.Value] || req.TTL > tableMaxTTL
				if req.TTL > tableMaxTTL && m.number == 3 {
					h.requestedOnThirdNode = append(h.requestedOnThirdNode, entry.Value)
				}
			}
		}
	}
}

// clients returns the ways from the host to the masters.
func (h *host) clients(masters []*master) (clients []node.Client) {
	for _, m := range masters {
		clients = append(clients, hostClient{m, h})
	}
	return clients
}

type hostClient struct {
	*master
	host *host
}

func (c hostClient) Connect() node.Conn { return hostConn{c.master.Connect(), c} }

func (c hostClient) Subscribe(ctx context.Context, channel string, silence time.Duration, up func(), hear func(string)) error {
	if !c.host.reaches(c.master) {
		<-ctx.Done()
		return ctx.Err()
	}
	onNode, unsubscribe := context.WithCancel(c.host.ended)
	hangUp := func() {
		if !c.host.isCutFrom(c.master) {
			time.AfterFunc(time.Duration(c.number)*ms, unsubscribe)
		}
	}
	defer hangUp()
	defer context.AfterFunc(c.host.life, hangUp)()
	// The subscription may outlive this call on the node, so nothing is passed on after ctx has ended.
	arrives := func() bool { return ctx.Err() == nil && c.host.reaches(c.master) }
	go c.master.Subscribe(onNode, channel, silence, func() {
		if arrives() {
			up()
		}
	}, func(text string) {
		if arrives() {
			hear(text)
		}
	})
	<-ctx.Done()
	return ctx.Err()
}

type hostConn struct {
	node.Conn
	client hostClient
}

// Do lets a request that has left the host arrive, whatever happens to the host meanwhile.
func (c hostConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	h, m := c.client.host, c.client.master
	if h.reaches(m) {
		h.note(m, commands)
		if err := c.Conn.Do(ctx, commands, results); h.reaches(m) {
			return err
		}
	}
	clear(results)
	ends, _ := ctx.Deadline()
	select {
	case <-time.After(time.Until(ends)):
	case <-ctx.Done():
	}
	return os.ErrDeadlineExceeded
}
