package chaos

import (
	"context"
	"errors"
	"strings"
	"testing"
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

// usersNode starts a node. It also returns a proxied fleet that treats this node as a user's master.
func usersNode(t *testing.T) (own, proxied *redlocktest.Fleet) {
	own = redlocktest.New(t, 1)
	proxied, err := redlocktest.Before(own.URLs())
	require.NoError(t, err)
	t.Cleanup(proxied.Close)
	return own, proxied
}

// An empty node may have forgotten a lock of 10 s. The suite must not let it vote sooner, neither
// by Bootstrap nor by a quarantine that is as short as its own locks.
func TestUsersNodesKeepTheirQuarantine(t *testing.T) {
	const ttl = 400 * time.Millisecond
	entries := map[string]func(context.Context, *redlocktest.Fleet) error{
		"Attack": func(ctx context.Context, fleet *redlocktest.Fleet) error {
			_, err := Attack(ctx, fleet, Config{TTL: ttl, Plan: shortNodesPlan})
			return err
		},
		"PlayOn": func(ctx context.Context, fleet *redlocktest.Fleet) error {
			plan, _ := fault.ParsePlan(shortNodesPlan) // Attack would say so if it could not be read.
			open := func() (*redlock.Locker, error) { return redlock.Open(fleet.URLs(), redlock.WithTTL(ttl)) }
			return PlayOn(ctx, plan, &procs.Nodes{Fleet: fleet}, procs.Admins(fleet), open).Err
		},
	}
	for name, play := range entries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own, proxied := usersNode(t)
			ctx, stop := context.WithTimeout(t.Context(), 4*ttl)
			defer stop()
			if err := play(ctx, proxied); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("it did not wait: %v", err)
			}
			other, err := redlock.Open(own.URLs(), redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl/3))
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

// The same run shows that Attack keeps to its namespace, because each run takes seconds.
func TestAttackWaitsForTheQuarantineAndSaysWhy(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	own, proxied := usersNode(t)
	require.NoError(t, own.Node(0).Client().Set(t.Context(), "bank:chaos/1", "no leftover of ours", 0).Err())
	var notices []string
	// A longer TTL gives the node more time to answer, which a busy machine needs.
	plan := strings.NewReplacer("400ms", "4s", "800ms", "4s").Replace(shortNodesPlan)
	cfg := Config{TTL: 4 * time.Second, Plan: plan, Floors: check.Tally{Holds: 1}}
	cfg.Notify = func(text string) { notices = append(notices, text) }
	found, err := Attack(t.Context(), proxied, cfg, redlock.WithTTL(cfg.TTL), redlock.WithMinQuarantine(cfg.TTL), redlock.WithNamespace("shop:"))
	require.NoError(t, err)
	judge(t, found)
	if !strings.HasSuffix(found.replayFormat, " --namespace=shop:") {
		t.Errorf("a plan would be replayed by %q", found.replayFormat)
	}
	if len(notices) != 1 || !strings.Contains(notices[0], "quarantine") {
		t.Errorf("notices: %q", notices)
	}
}

// Other programs have their scripts on a user's master, so the script cache is emptied only on request.
func TestUsersNodesKeepTheirScripts(t *testing.T) {
	own, proxied := usersNode(t)
	for name, c := range map[string]struct {
		fleet   *redlocktest.Fleet
		faults  []fault.Kind
		flushes bool
	}{
		"nodes of a test": {fleet: own, flushes: true},
		"a user's nodes":  {fleet: proxied},
		"on request":      {fleet: proxied, faults: []fault.Kind{fault.ScriptFlush}, flushes: true},
	} {
		cfg, player, err := Config{Faults: c.faults}.forFleet(c.fleet, true)
		require.NoError(t, err)
		flushes := false
		for seed := range uint64(20) {
			flushes = flushes || fault.Has(player.Plan(seed, cfg), fault.ScriptFlush)
		}
		if flushes != c.flushes {
			t.Errorf("%s: plans have script-flush: %v", name, flushes)
		}
	}
}

// No choice of faults can make a user's master evict its keys.
func TestUsersNodesDoNotEvict(t *testing.T) {
	_, proxied := usersNode(t)
	if _, err := Attack(t.Context(), proxied, Config{Faults: []fault.Kind{fault.Evict}}); err == nil || !strings.Contains(err.Error(), "does not support evict") {
		t.Errorf("error %v", err)
	}
}

// A plan is a file that anybody may have written. It cannot delete the data of a user's master.
func TestPlanCannotEmptyUsersNodes(t *testing.T) {
	for _, line := range []string{"fault 0s node 1 flush", "fault 0s +1ms node 1 kill-empty", "fault 0s node 1 backup"} {
		own, proxied := usersNode(t)
		db := own.Node(0).Client()
		require.NoError(t, db.Set(t.Context(), "precious", "data", 0).Err())
		_, err := Attack(t.Context(), proxied, Config{Plan: shortNodesPlan + line}, redlock.WithMinQuarantine(time.Second))
		if err == nil || !strings.Contains(err.Error(), "does not support") || db.Get(t.Context(), "precious").Val() != "data" {
			t.Errorf("%s: error %v, keys %v", line, err, own.Keys("*"))
		}
	}
}

// This test plays ExampleAttack, which would take ten seconds in real time.
func TestAttackFindsNothingHere(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 5, redlocktest.Tapped(), redlocktest.Piped())
		found, err := Attack(t.Context(), fleet, Config{TTL: 400 * time.Millisecond, Dir: Dir(t)},
			redlock.WithKeyPrefix("shop:"), redlock.WithTTL(30*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		judge(t, found)
	})
}
