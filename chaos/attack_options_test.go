package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var applicationOptions = map[string][]redlock.Option{
	"TTL 30s":       {redlock.WithTTL(30 * time.Second)},
	"TTL 1h":        {redlock.WithTTL(time.Hour)},
	"MaxTTL 30s":    {redlock.WithMaxTTL(30 * time.Second)},
	"MaxTTL 3s":     {redlock.WithMaxTTL(3 * time.Second)},
	"MinQuarantine": {redlock.WithMinQuarantine(time.Hour)},
	"node timeout":  {redlock.WithNodeTimeout(4 * time.Second)},
	"drift":         {redlock.WithDrift(0.8)},
	"no fencing":    {redlock.WithoutFencing()},
	"slow retry":    {redlock.WithRetry(func(int) time.Duration { return time.Minute })},
	"early unlock":  {redlock.WithEarlyUnlock(), redlock.WithRevocation(), redlock.WithNamespace("shop:")},
}

// planWithQuarantine is a short plan that flushes its only node. Its TTL differs from the default of Config.TTL.
const planWithQuarantine = "tier nodes\nnodes 1\nclients 2\nnames 1\nttl 2s\nmaxttl 2s\nduration 200ms\nguard on\nfencing on\n" +
	"fault 100ms node 1 flush\n"

// The application's options must neither fail nor prolong a run, which uses the 2 s TTL of its plan.
func TestAttackPassesWithApplicationOptions(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for name, opts := range applicationOptions {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				cfg := Config{Plan: planWithQuarantine, Floors: check.Tally{Holds: 1}}
				found, err := Attack(t.Context(), redlocktest.New(t, 1, redlocktest.Piped()), cfg, opts...)
				require.NoError(t, err)
				require.NoError(t, found.Err())
				if took := time.Since(began); took > 20*time.Second || found.Config.TTL != 2*time.Second {
					t.Errorf("the run took %v with a TTL of %v", took, found.Config.TTL)
				}
			})
		})
	}
}

// Attack needs a short MaxTTL. It must not shorten the quarantine of a Locker that already uses the same node.
func TestAttackDoesNotShareMaxTTLWithOtherClientsOfTestNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		app := fleet.Locker(t, redlock.WithMaxTTL(time.Hour))
		found, err := Attack(t.Context(), fleet, Config{Plan: planWithQuarantine, Floors: check.Tally{Holds: 1}})
		require.NoError(t, err)
		require.NoError(t, found.Err())
		if quarantine := longestQuarantine(app.Ready(t.Context())); quarantine < 59*time.Minute {
			t.Errorf("after the flush, the application's quarantine is %v", quarantine)
		}
	})
}

func TestAttackReportsInvalidOptionsAsGiven(t *testing.T) {
	_, err := Attack(t.Context(), redlocktest.New(t, 1), Config{}, redlock.WithTTL(time.Minute), redlock.WithMaxTTL(time.Second))
	if !strings.Contains(fmt.Sprint(err), "TTL 1m0s is above the MaxTTL of 1s") {
		t.Errorf("error: %v", err)
	}
}

// New masters store their first MaxTTL permanently. It must be the MaxTTL that the application would have chosen for
// its own TTL, regardless of Config.TTL.
func TestAttackGivesNewUserNodesTheApplicationsMaxTTL(t *testing.T) {
	for appTTL, want := range map[time.Duration]time.Duration{30 * time.Second: 30 * time.Second, time.Hour: 10 * time.Second} {
		direct, proxied := startUserNode(t)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		cfg := Config{TTL: 45 * time.Second, Notify: func(string) { stop() }}
		_, _ = Attack(ctx, proxied, cfg, redlock.WithTTL(appTTL)) // The run is cancelled when the quarantine begins.
		requireStoredMaxTTL(t, direct, want)
	}
}

// Attack treats the proxied node as a user's existing master. The node's stored MaxTTL of one hour must survive a run
// that restarts it, whichever TTL options Attack is given.
func TestAttackKeepsTheMaxTTLOfUserNodes(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	direct, proxied := startUserNode(t)
	direct.Locker(t, redlock.WithMaxTTL(time.Hour))
	for _, opt := range []redlock.Option{redlock.WithTTL(30 * time.Second), redlock.WithMaxTTL(time.Hour)} {
		cfg := Config{Plan: shortNodesPlan + "fault 400ms +100ms node 1 kill-keep", Floors: check.Tally{Holds: 1}}
		found, err := Attack(t.Context(), proxied, cfg, opt)
		require.NoError(t, err)
		require.NoError(t, found.Err())
		requireStoredMaxTTL(t, direct, time.Hour)
	}
}

// Attack must announce a one-hour quarantine and wait, instead of failing. The test cancels it on the announcement.
func TestAttackWaitsForALongQuarantine(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	_, proxied := startUserNode(t)
	cfg := Config{Notify: func(string) { stop() }}
	if _, err := Attack(ctx, proxied, cfg, redlock.WithMaxTTL(time.Hour)); !errors.Is(err, context.Canceled) {
		t.Errorf("Attack did not announce a wait: %v", err)
	}
}

// Attack must leave no keys behind that would fail the Bootstrap call in Fleet.Locker.
func TestLockerCanBeBootstrappedAfterAttack(t *testing.T) {
	secondPlans := map[string]string{
		"same TTL":      planWithQuarantine,
		"different TTL": strings.ReplaceAll(planWithQuarantine, "ttl 2s", "ttl 1s"),
	}
	for name, secondPlan := range secondPlans {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := redlocktest.New(t, 1, redlocktest.Piped())
				for _, plan := range []string{planWithQuarantine, secondPlan} {
					found, err := Attack(t.Context(), fleet, Config{Plan: plan, Floors: check.Tally{Holds: 1}})
					require.NoError(t, err)
					require.NoError(t, found.Err())
				}
				require.NoError(t, fleet.Locker(t).Ready(t.Context()))
			})
		})
	}
}

// New nodes are normally quarantined for 10 s. On a redlocktest fleet, Attack must spend at most 5 s outside the run
// itself, whose length is found.Took.
func TestAttackShortensTheQuarantineOfNewTestNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		cfg := Config{Plan: strings.Replace(shortNodesPlan, "nodes 1", "nodes 3", 1), Floors: check.Tally{Holds: 1}}
		found, err := Attack(t.Context(), redlocktest.New(t, 3, redlocktest.Piped()), cfg)
		require.NoError(t, err)
		if waited := time.Since(began) - found.Took; waited > 5*time.Second {
			t.Errorf("Attack waited %v for a quorum", waited)
		}
	})
}

// Attack normally moves to a separate namespace if the node stores another MaxTTL, but here the ACL forbids that.
func TestAttackRespectsTheACLOfTestNodes(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	fleet := redlocktest.New(t, 1, redlocktest.Processes())
	fleet.Locker(t) // The node now stores a MaxTTL that differs from the TTL of the plan.
	require.NoError(t, fleet.Node(0).Client().ACLSetUser(t.Context(), "default", "resetkeys", "~redlock:*", "~lock:*").Err())
	cfg := Config{Plan: shortNodesPlan, Floors: check.Tally{Holds: 1}}
	found, err := Attack(t.Context(), fleet, cfg, redlock.WithKeyPrefix("lock:"))
	require.NoError(t, err)
	require.NoError(t, found.Err())
}

func requireStoredMaxTTL(t *testing.T, fleet *redlocktest.Fleet, want time.Duration) {
	t.Helper()
	// No test expects this MaxTTL, which the Locker reports if the nodes have none.
	locker, err := redlock.New(fleet.Clients(), redlock.WithMaxTTL(17*time.Second), redlock.WithNodeTimeout(4*time.Second))
	require.NoError(t, err)
	defer locker.Close()
	_ = locker.Ready(t.Context()) // Nodes in quarantine report their MaxTTL too.
	if got := locker.MaxTTL(); got != want {
		t.Fatalf("the nodes have a MaxTTL of %v, want %v", got, want)
	}
}
