package chaos

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

const shortNodesPlan = "tier nodes\nnodes 1\nclients 2\nnames 1\nttl 400ms\nmaxttl 400ms\nduration 800ms\nguard on\nfencing on\n"

// startUserNode starts a node. It also returns a proxied fleet, which the suite treats as a user's existing master.
func startUserNode(t *testing.T) (direct, proxied *redlocktest.Fleet) {
	direct = redlocktest.New(t, 1)
	proxied, err := redlocktest.Before(direct.URLs())
	require.NoError(t, err)
	t.Cleanup(proxied.Close)
	return direct, proxied
}

// An empty node may have lost a lock with the default TTL of 10 s. The suite must not let it vote any sooner, either by
// calling Bootstrap or by shortening the quarantine to the TTL of its own locks.
func TestUsersNodesKeepTheirQuarantine(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	const ttl = 400 * time.Millisecond
	entries := map[string]func(context.Context, *redlocktest.Fleet) error{
		"Attack": func(ctx context.Context, fleet *redlocktest.Fleet) error {
			_, err := Attack(ctx, fleet, Config{TTL: ttl, Plan: shortNodesPlan})
			return err
		},
		"PlayOn": func(ctx context.Context, fleet *redlocktest.Fleet) error {
			plan, _ := fault.ParsePlan(shortNodesPlan) // The Attack subtest would report a parse error.
			open := func() (*redlock.Locker, error) { return redlock.Open(fleet.URLs(), redlock.WithTTL(ttl)) }
			return PlayOn(ctx, plan, &procs.Nodes{Fleet: fleet}, procs.Admins(fleet), open).Err
		},
	}
	for name, run := range entries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			direct, proxied := startUserNode(t)
			ctx, stop := context.WithTimeout(t.Context(), 4*ttl)
			defer stop()
			if err := run(ctx, proxied); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the run did not wait for the quarantine: %v", err)
			}
			other, err := redlock.Open(direct.URLs(), redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl/3))
			require.NoError(t, err)
			defer other.Close()
			_, err = other.TryLock(t.Context(), "pay")
			for try := 0; try < 20 && errors.Is(err, node.ErrTimeout); try++ { // A busy machine may keep the node from answering.
				time.Sleep(100 * time.Millisecond)
				_, err = other.TryLock(t.Context(), "pay")
			}
			if !errors.Is(err, node.ErrQuarantine) {
				t.Errorf("the node is not in quarantine: %v", err)
			}
		})
	}
}

// Attack announces the quarantine of a new user node once, waits for it to end, and passes. Because each run takes
// seconds, this test also checks that Attack ignores keys outside its namespace.
func TestAttackWaitsForTheQuarantineAndSaysWhy(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	direct, proxied := startUserNode(t)
	require.NoError(t, direct.Node(0).Client().Set(t.Context(), "bank:chaos/1", "no leftover of ours", 0).Err())
	var notices []string
	// A longer TTL gives the node more time to answer, which a busy machine needs.
	plan := strings.NewReplacer("400ms", "4s", "800ms", "4s").Replace(shortNodesPlan)
	cfg := Config{TTL: 4 * time.Second, Plan: plan, Floors: check.Tally{Holds: 1}}
	cfg.Notify = func(text string) { notices = append(notices, text) }
	found, err := Attack(t.Context(), proxied, cfg, redlock.WithTTL(cfg.TTL), redlock.WithMinQuarantine(cfg.TTL), redlock.WithNamespace("shop:"))
	require.NoError(t, err)
	assertRunPassed(t, found)
	if !strings.HasSuffix(found.replayFormat, " --namespace=shop:") {
		t.Errorf("the replay command lacks the namespace: %q", found.replayFormat)
	}
	if len(notices) != 1 || !strings.Contains(notices[0], "quarantine") {
		t.Errorf("notices: %q", notices)
	}
}

// Other applications have scripts on a user's master, so its script cache is flushed only on request.
func TestUsersNodesKeepTheirScripts(t *testing.T) {
	direct, proxied := startUserNode(t)
	for name, c := range map[string]struct {
		fleet     *redlocktest.Fleet
		faults    []fault.Kind
		wantFlush bool
	}{
		"test nodes": {fleet: direct, wantFlush: true},
		"user nodes": {fleet: proxied},
		"on request": {fleet: proxied, faults: []fault.Kind{fault.ScriptFlush}, wantFlush: true},
	} {
		const withTokens = true
		cfg, player, err := Config{Faults: c.faults}.forFleet(c.fleet, withTokens)
		require.NoError(t, err)
		flushes := false
		for seed := range uint64(20) {
			flushes = flushes || fault.Has(player.Plan(seed, cfg), fault.ScriptFlush)
		}
		if flushes != c.wantFlush {
			t.Errorf("%s: plans have script-flush: %v", name, flushes)
		}
	}
}

// No choice of faults can make a user's master evict its keys.
func TestUsersNodesDoNotEvict(t *testing.T) {
	_, proxied := startUserNode(t)
	if _, err := Attack(t.Context(), proxied, Config{Faults: []fault.Kind{fault.Evict}}); err == nil || !strings.Contains(err.Error(), "does not support evict") {
		t.Errorf("error %v", err)
	}
}

// A plan file is untrusted input, so it must not be able to delete the data of a user's master.
func TestPlanCannotEraseUserNodes(t *testing.T) {
	for _, line := range []string{"fault 0s node 1 flush", "fault 0s +1ms node 1 kill-empty", "fault 0s node 1 backup"} {
		direct, proxied := startUserNode(t)
		db := direct.Node(0).Client()
		require.NoError(t, db.Set(t.Context(), "precious", "data", 0).Err())
		_, err := Attack(t.Context(), proxied, Config{Plan: shortNodesPlan + line}, redlock.WithMinQuarantine(time.Second))
		if err == nil || !strings.Contains(err.Error(), "does not support") || db.Get(t.Context(), "precious").Val() != "data" {
			t.Errorf("%s: error %v, keys %v", line, err, direct.Keys("*"))
		}
	}
}

// This test runs ExampleAttack in simulated time. In real time it would take ten seconds.
func TestAttackPassesThisLibrary(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 5, redlocktest.Tapped(), redlocktest.Piped())
		found, err := Attack(t.Context(), fleet, Config{TTL: 400 * time.Millisecond, Dir: Dir(t)},
			redlock.WithKeyPrefix("shop:"), redlock.WithTTL(30*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		assertRunPassed(t, found)
	})
}
