package broadcast_test

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

// pending stands for a reply that has not arrived.
var (
	pending   = protocol.Reply{}
	granted   = protocol.Reply{Vote: quorum.Granted, Sent: true}
	refused   = protocol.Reply{Vote: quorum.Refused, Sent: true}
	lostData  = protocol.Reply{Vote: quorum.Refused, Sent: true, State: protocol.StateBlank}
	silent    = protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errors.New("silent")}
	unsent    = protocol.Reply{Vote: quorum.Unknown, Err: errors.New("down")}
	denied    = protocol.Reply{Vote: quorum.Unknown, Sent: true, Permanent: true, Err: errors.New("denied")}
	withdrawn = protocol.Reply{Vote: quorum.Unknown, Err: nodeerror.ErrWithdrawn}
)

type replies = []protocol.Reply

// funcNode adapts a function to fakenode.Sender.
type funcNode struct {
	addr string
	send func(protocol.Request, func(protocol.Reply))
}

func (n funcNode) Addr() string                                         { return n.addr }
func (n funcNode) Send(req protocol.Request, done func(protocol.Reply)) { n.send(req, done) }

// groupOf returns a group with the default settings and nodes named n1, n2 and so on. They call send on the sender's
// goroutine.
func groupOf(size int, send func(i int, req protocol.Request, done func(protocol.Reply))) *broadcast.Group {
	s := settings.Defaults()
	s.Resolve()
	group := &broadcast.Group{
		Settings:     &s,
		Clock:        bootclock.New(func(time.Time) time.Duration { return 0 }),
		Admission:    admission.New(s.NodeTimeout),
		NewNodeError: func(addr string, err error) error { return fmt.Errorf("%s %w", addr, err) },
	}
	for i := range size {
		sendTo := func(req protocol.Request, done func(protocol.Reply)) { send(i, req, done) }
		group.Nodes = append(group.Nodes, fakenode.WithMaxTTL(funcNode{addr: fmt.Sprint("n", i+1), send: sendTo}, s.MaxTTL))
	}
	return group
}

// newBroadcast makes a broadcast whose replies the test records itself.
func newBroadcast(op protocol.Op, size int) *broadcast.Broadcast {
	return groupOf(size, nil).New(protocol.Request{Op: op}, time.Now(), new(sync.Mutex))
}

// recordReplies records every reply that is not pending, and returns the resulting tally.
func recordReplies(b *broadcast.Broadcast, all replies) broadcast.Tally {
	for i, reply := range all {
		if reply.Vote != quorum.Pending {
			b.Record(i, reply)
		}
	}
	return b.Tally()
}

func tallyOf(all replies) broadcast.Tally { return groupOf(len(all), nil).TallyOf(all) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
