package peers

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// R8: a node discards the votes on requests that are older than the time which Bind returns. So that time must be
// after the last vote of another node, also once the binding of that node is forgotten.
func TestServerIsOwnedOnlySinceAnotherNodeLeftIt(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, 2 * expiredBindingLife} {
		synctest.Test(t, func(t *testing.T) {
			const runID = "server"
			group := NewGroup()
			first := &Member{Timeout: 100 * time.Millisecond}
			if _, err := group.Bind(runID, first); err != nil {
				t.Fatal(err)
			}
			lastVote := time.Now()
			group.Unbind(runID, first, false)
			time.Sleep(pause)

			ownedSince, err := group.Bind(runID, &Member{Timeout: first.Timeout})
			if err != nil || ownedSince.Sub(lastVote) <= first.Timeout {
				t.Errorf("after %v: owned since %v, error %v; the last vote was at %v", pause, ownedSince, err, lastVote)
			}
		})
	}
}

// R8: a node keeps its server for two node timeouts after its last connection. If the handshake has rejected the server,
// it does so until its next probe, and the other node is a duplicate meanwhile.
func TestWhenAnotherNodeGetsAServer(t *testing.T) {
	const timeout, maxProbeDelay = 100 * time.Millisecond, time.Second
	for _, c := range []struct {
		connectionsLeft         int
		rejected                bool
		pause                   time.Duration
		wantOwns, wantDuplicate bool
	}{
		{connectionsLeft: 1, pause: time.Hour, wantDuplicate: true},
		{pause: 2*timeout - 1},
		{pause: 2 * timeout, wantOwns: true},
		{rejected: true, pause: 2*timeout + 2*maxProbeDelay - 1, wantDuplicate: true},
		{rejected: true, pause: 2*timeout + 2*maxProbeDelay, wantOwns: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			group := NewGroup()
			contested := make(chan string, 1)
			owner := &Member{Timeout: timeout, MaxProbeDelay: maxProbeDelay, OnContested: func(runID string) { contested <- runID }}
			for range c.connectionsLeft + 1 {
				_, _ = group.Bind("server", owner)
			}
			group.Unbind("server", owner, c.rejected)
			time.Sleep(c.pause)

			_, err := group.Bind("server", new(Member))
			synctest.Wait()
			isDuplicate := errors.Is(err, nodeerror.ErrDuplicate)
			if (err == nil) != c.wantOwns || isDuplicate != c.wantDuplicate || (len(contested) > 0) != c.wantDuplicate {
				t.Errorf("%+v: error %v, and the owner is told %d times", c, err, len(contested))
			}
		})
	}
}

func TestNodeThatGetsItsOwnServerBackKeepsItsVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := NewGroup()
		owner := &Member{Timeout: time.Millisecond}
		for range 2 {
			if ownedSince, err := group.Bind("server", owner); err != nil || !ownedSince.IsZero() {
				t.Errorf("owned since %v, error %v", ownedSince, err)
			}
			group.Unbind("server", owner, false)
			time.Sleep(expiredBindingLife)
		}
	})
}

func TestServersThatHideTheirRunIDAreNoDuplicates(t *testing.T) {
	group := NewGroup()
	for _, member := range []*Member{{}, {}} {
		if _, err := group.Bind("", member); err != nil {
			t.Fatal(err)
		}
		defer group.Unbind("", member, false)
	}
}
