package execcmd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A quarantined node renews a one-minute lock only for the 10 s MaxTTL, which is less than the default grace period of
// 12 s. SIGTERM is then postponed so that the job survives, but not if the node is down or the user has set --grace.
func TestDefaultGraceShrinksOnlyDuringQuarantine(t *testing.T) {
	const (
		ttl    = time.Minute
		maxTTL = 10 * time.Second
	)
	quarantine := func(n *redlocktest.Node) { n.Client().Del(context.Background(), keyspace.Epoch) }
	for title, c := range map[string]struct {
		grace                       *time.Duration
		fault                       func(*redlocktest.Node)
		wantPostponed, wantSurvives bool
	}{
		"healthy nodes":       {fault: func(*redlocktest.Node) {}, wantSurvives: true},
		"nodes in quarantine": {fault: quarantine, wantPostponed: true, wantSurvives: true},
		"nodes that are down": {fault: (*redlocktest.Node).Kill},
		"a short --grace":     {grace: new(4 * time.Second), fault: quarantine, wantSurvives: true},
		"a long --grace":      {grace: new(12 * time.Second), fault: quarantine},
	} {
		t.Run(title, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Minute) }) // This lets go-redis finish its dial attempts.
				fleet := redlocktest.New(t, 1, redlocktest.Piped())
				locker, err := redlock.New(fleet.Clients())
				require.NoError(t, err)
				defer locker.Close()
				require.NoError(t, locker.Bootstrap(t.Context()))
				lock, err := locker.Lock(t.Context(), "a", redlock.TTL(ttl))
				require.NoError(t, err)

				command := Command{Grace: c.grace}
				command.TTL = ttl
				rule := command.newGraceRule(maxTTL)
				postponements, stop := rule.startPostponing(heldLocks{locks: []*redlock.Lock{lock}})
				defer stop()

				var postponedUntil time.Time
				survives := true
				faults := time.Tick(5 * time.Second)
				checks := time.Tick(100 * time.Millisecond)
				for end := time.Now().Add(2 * ttl); survives && time.Now().Before(end); {
					select {
					case postponedUntil = <-postponements:
					case <-faults:
						c.fault(fleet.Node(0))
					case <-checks:
						left := time.Until(lock.Until())
						survives = left > rule.grace || left > rule.leastGrace() && time.Now().Before(postponedUntil)
					}
				}
				if postponed := !postponedUntil.IsZero(); postponed != c.wantPostponed || survives != c.wantSurvives {
					t.Errorf("postponed: %v, job survives: %v; want %v and %v", postponed, survives, c.wantPostponed, c.wantSurvives)
				}
			})
		})
	}
}

// A job is killed at least min(TTL/50, MaxTTL/10) before its lock expires. The MaxTTL limits this margin because a
// quarantined node renews a lock only for that long.
func TestKillMarginFitsIntoAShortRenewal(t *testing.T) {
	for _, c := range []struct{ ttl, maxTTL, want time.Duration }{
		{ttl: 10 * time.Second, maxTTL: 10 * time.Second, want: 200 * time.Millisecond},
		{ttl: time.Hour, maxTTL: time.Hour, want: 72 * time.Second},
		{ttl: time.Hour, maxTTL: 10 * time.Second, want: time.Second},
		{ttl: time.Hour, maxTTL: time.Second, want: 100 * time.Millisecond},
	} {
		var command Command
		command.TTL = c.ttl
		if got := command.newGraceRule(c.maxTTL).killMargin(); got != c.want {
			t.Errorf("--ttl %v with a MaxTTL of %v: a margin of %v, want %v", c.ttl, c.maxTTL, got, c.want)
		}
	}
}

// The calculations must not overflow with the largest allowed MaxTTL. The minimum grace period is 2/5 of the MaxTTL,
// and the postponement of SIGTERM 4/5.
func TestGraceWithTheLongestMaxTTL(t *testing.T) {
	const year = 365 * 24 * time.Hour
	rule := graceRule{maxTTL: 100 * year}
	if rule.leastGrace() != 40*year || rule.postponement() != 80*year {
		t.Errorf("least grace %v, postponement %v", rule.leastGrace(), rule.postponement())
	}
}
