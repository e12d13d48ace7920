package redlock

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/several"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// slow grants at once, and answers a release later.
type slow struct {
	instant
	extend   func() // is called before an Extend is answered
	released *atomic.Int32
}

func (n slow) Send(req node.Request, done func(node.Reply)) {
	switch {
	case req.Op == node.Release:
		time.AfterFunc(time.Second, func() {
			n.released.Add(1)
			done(node.Reply{Vote: quorum.Granted, Sent: true})
		})
		return
	case req.Op == node.Extend && n.extend != nil:
		n.extend()
	}
	n.instant.Send(req, done)
}

// Unlock waits until nodes have released the lock. That is also so if a renewal finds the
// lock over before the release has started.
func TestUnlockDuringRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var released atomic.Int32
		var k *Lock
		unlocked, extended := make(chan error), make(chan struct{})
		last := slow{"c", func() {
			go func() { unlocked <- k.Unlock(context.Background()) }()
			<-k.h.ctx.Done()
		}, &released}
		l, err := NewNodes([]node.Node{slow{"a", nil, &released}, slow{"b", nil, &released}, last})
		if err != nil {
			t.Fatal(err)
		}
		if k, err = l.TryLock(context.Background(), "x"); err != nil {
			t.Fatal(err)
		}
		k.h.ended = func(several.Member, error) { <-extended } // Unlock goes on when the renewal has looked
		go func() {
			_ = k.Extend(context.Background())
			close(extended)
		}()
		if err := <-unlocked; err != nil || released.Load() < 2 {
			t.Errorf("Unlock: %v, with %d nodes released", err, released.Load())
		}
		_ = l.Close()
	})
}
