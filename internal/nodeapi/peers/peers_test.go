package peers

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// R8: a node discards votes on requests older than the time that Bind returns. That time must be later than the
// previous owner's last vote, even after the previous binding has been forgotten.
func TestOwnershipStartsAfterPreviousOwnersLastVote(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, 2 * expiredBindingLife} {
		synctest.Test(t, func(t *testing.T) {
			const runID = "server"
			group := NewGroup()
			first := &Member{Timeout: 100 * time.Millisecond}
			if _, err := group.Bind(runID, first); err != nil {
				t.Fatal(err)
			}
			lastVote := time.Now()
			group.Unbind(runID, first, false /* serverRejected */)
			time.Sleep(pause)

			ownedSince, err := group.Bind(runID, &Member{Timeout: first.Timeout})
			if err != nil || ownedSince.Sub(lastVote) <= first.Timeout {
				t.Errorf("after %v: owned since %v, error %v; the last vote was at %v", pause, ownedSince, err, lastVote)
			}
		})
	}
}

// R8: a node owns its server for two node timeouts after its last connection closes. If the handshake rejected the
// server, ownership lasts until the next probe, and any other node is a duplicate until then.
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
				t.Errorf("%+v: error %v, and OnContested was called %d times", c, err, len(contested))
			}
		})
	}
}

// A node discards votes on requests older than the time that Bind returns. That time stays zero if no other node has
// used the server in between.
func TestNodeThatGetsItsOwnServerBackKeepsItsVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := NewGroup()
		owner := &Member{Timeout: time.Millisecond}
		for range 2 {
			if ownedSince, err := group.Bind("server", owner); err != nil || !ownedSince.IsZero() {
				t.Errorf("owned since %v, error %v", ownedSince, err)
			}
			group.Unbind("server", owner, false /* serverRejected */)
			time.Sleep(expiredBindingLife)
		}
	})
}

func TestServersWithoutRunIDAreNotDuplicates(t *testing.T) {
	group := NewGroup()
	for _, member := range []*Member{{}, {}} {
		if _, err := group.Bind("", member); err != nil {
			t.Fatal(err)
		}
		defer group.Unbind("", member, false /* serverRejected */)
	}
}
