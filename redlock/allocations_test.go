package redlock_test

import (
	"testing"

	"github.com/quorumlock/redlock/internal/test/racecrash"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// instantNode grants every request immediately, and allocates nothing.
type instantNode struct{}

func (instantNode) Addr() string { return "instant" }

func (instantNode) Send(req node.Request, done func(node.Reply)) {
	done(node.Reply{Vote: quorum.Granted, Sent: true, Token: req.Token})
}

// The limit covers the layers above the transport. Two of the allocations are closures that only custom nodes need.
func TestAllocationsOfALockAndUnlock(t *testing.T) {
	limit := 30.0
	if racecrash.On {
		limit++
	}
	locker, err := redlock.NewNodes([]node.Node{instantNode{}})
	if err != nil {
		t.Fatal(err)
	}
	defer locker.Close()
	got := testing.AllocsPerRun(1000, func() {
		lock, err := locker.TryLock(background, "name")
		if err == nil {
			err = lock.Unlock(background)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if got > limit {
		t.Errorf("TryLock and Unlock make %v allocations, want at most %v", got, limit)
	}
}
