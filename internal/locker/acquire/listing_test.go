package acquire

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

// fullNode reports after a delay that no slot is free. Like a real node, it gives up on a slow request whose sender no
// longer needs the reply.
type fullNode struct{ delay time.Duration }

func (fullNode) Addr() string { return "full" }

func (n fullNode) Send(req protocol.Request, done func(protocol.Reply)) {
	time.AfterFunc(n.delay, func() { done(n.replyTo(&req)) })
}

func (n fullNode) replyTo(req *protocol.Request) protocol.Reply {
	select {
	case <-req.Decided:
		return failure(nodeerror.ErrWithdrawn)
	default:
	}
	if n.delay > nodeTimeout && !req.StallTimeout.Lasts() {
		return failure(nodeerror.ErrTimeout)
	}
	return protocol.Reply{Vote: quorum.Refused}
}

func TestFullSemaphoreIsReportedAsHeldWhileHalfOfTheNodesStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled := fullNode{delay: 2 * nodeTimeout}
		c := callWith(asTryLock(settings.Lock{}))
		c.Group.Nodes = fakenode.All(fullNode{}, fullNode{}, stalled, stalled)
		c.Group.NewNodeError = func(_ string, err error) error { return err }
		c.Group.Settings.StallTimeout = time.Second
		c.semaphore = new(Semaphore)

		listing, err := c.listPage(0, 1)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.semaphore.exhaustedError(listing.tally); !errors.Is(err, errs.ErrHeld) {
			t.Errorf("got %v, want ErrHeld", err)
		}
	})
}
