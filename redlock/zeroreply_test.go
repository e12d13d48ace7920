package redlock_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// zeroNode answers every request with the zero Reply.
type zeroNode struct{ releases atomic.Int32 }

func (*zeroNode) Addr() string { return "zero" }

func (n *zeroNode) Send(req node.Request, done func(node.Reply)) {
	if req.Op == node.Release {
		n.releases.Add(1)
	}
	done(node.Reply{})
}

func TestZeroReplyIsAnUnknownVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(zeroNode)
		locker, err := redlock.NewNodes([]node.Node{n})
		if err != nil {
			t.Fatal(err)
		}
		defer locker.Close()
		if _, err := locker.TryLock(background, "name"); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("TryLock: got %v, want ErrNoQuorum", err)
		}
		if n.releases.Load() == 0 {
			t.Error("the node may have the value, but got no release")
		}
		if err := locker.Bootstrap(background); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("Bootstrap: got %v, want ErrNoQuorum", err)
		}
	})
}
