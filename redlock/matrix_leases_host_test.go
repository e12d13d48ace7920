package redlock_test

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/node"
)

// clientHost simulates the machine of one Locker. Killing it closes its connections. Partitioning it does not, so the
// nodes still count it as a subscriber.
type clientHost struct {
	aliveCtx context.Context
	kill     context.CancelFunc
	// testCtx ends the subscriptions that the nodes still consider open.
	testCtx context.Context

	mu               sync.Mutex
	partitionedNodes int             // The host cannot reach the first partitionedNodes nodes.
	lockerID         string          // All values of its Locker begin with this.
	requested        map[string]bool // A value maps to true if the host requested a TTL above the MaxTTL for it.
	// requestedOnThirdNode lists the values for which such a request was sent to the third node.
	requestedOnThirdNode []string
}

func newClientHost(testCtx context.Context) *clientHost {
	h := &clientHost{testCtx: testCtx, requested: make(map[string]bool)}
	h.aliveCtx, h.kill = context.WithCancel(testCtx)
	return h
}

func (h *clientHost) partitionFromFirst(nodes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.partitionedNodes = nodes
}

func (h *clientHost) isPartitionedFrom(m *modelServer) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return m.number <= h.partitionedNodes
}

func (h *clientHost) reaches(m *modelServer) bool {
	return h.aliveCtx.Err() == nil && !h.isPartitionedFrom(m)
}

// recordValues records the lock values in commands that the host sends to m.
func (h *clientHost) recordValues(m *modelServer, commands [][]any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, words := range commands {
		command, _ := wire.ParseCommand(words)
		for _, req := range command.Requests {
			if !protocol.MaySetKey(&req) && !protocol.IsExtension(req.Op) {
				continue
			}
			for _, entry := range append(req.All, protocol.Entry{Value: req.Value}) {
				if entry.Value == "" {
					continue
				}
				h.lockerID = entry.Value[:protocol.LockerIDLength]
				h.requested[entry.Value] = h.requested[entry.Value] || req.TTL > matrixMaxTTL
				if req.TTL > matrixMaxTTL && m.number == 3 {
					h.requestedOnThirdNode = append(h.requestedOnThirdNode, entry.Value)
				}
			}
		}
	}
}

// clients returns one node.Client per server, each subject to the faults of the host.
func (h *clientHost) clients(masters []*modelServer) (clients []node.Client) {
	for _, m := range masters {
		clients = append(clients, hostClient{m, h})
	}
	return clients
}

type hostClient struct {
	*modelServer
	host *clientHost
}

func (c hostClient) Connect() node.Conn { return hostConn{c.modelServer.Connect(), c} }

func (c hostClient) Subscribe(
	ctx context.Context, channel string, silence time.Duration, up func(), onMessage func(string),
) error {
	if !c.host.reaches(c.modelServer) {
		<-ctx.Done()
		return ctx.Err()
	}
	onNode, unsubscribe := context.WithCancel(c.host.testCtx)
	hangUp := func() {
		if !c.host.isPartitionedFrom(c.modelServer) {
			time.AfterFunc(time.Duration(c.number)*ms, unsubscribe)
		}
	}
	defer hangUp()
	defer context.AfterFunc(c.host.aliveCtx, hangUp)()
	// The subscription may outlive this call on the node, so nothing is passed on after ctx has ended.
	arrives := func() bool { return ctx.Err() == nil && c.host.reaches(c.modelServer) }
	go c.modelServer.Subscribe(onNode, channel, silence, func() {
		if arrives() {
			up()
		}
	}, func(text string) {
		if arrives() {
			onMessage(text)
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
	h, m := c.client.host, c.client.modelServer
	if h.reaches(m) {
		h.recordValues(m, commands)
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
