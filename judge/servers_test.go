package main

import (
	"context"
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	suite "github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	logging.Disable()                  // go-redis would log each connection that fails.
	_ = flag.Set("test.parallel", "5") // Plans in real time mostly wait.
	os.Exit(m.Run())
}

// emptyRestarts makes a majority forget its locks twice, while some clients hold names and others wait for them.
const emptyRestarts = `
tier nodes
nodes 3
clients 16
names 4
ttl 1s
maxttl 1s
drift 0.01
duration 5s
persist none
guard on
fencing on
fault 400ms +10ms node 1,2 kill-empty
fault 2800ms +10ms node 2,3 kill-empty
`

// A player plays a plan with one lock implementation.
type player func(*testing.T, *redlocktest.Fleet, fault.Plan) chaos.Outcome

func TestEmptyRestartsOfRealServers(t *testing.T) {
	redlocktest.RequireServer(t)
	for name, c := range map[string]struct {
		play player
		want verdict
	}{
		"redlock":                  {playRedlock, accepted},
		"redlock in all its ways":  {playInAllWays, accepted},
		"redlock with guard=off":   {playWithoutGuard, twoHolders},
		"redsync":                  {playRedsync, twoHolders},
		"redsync without restarts": {playRedsyncWithoutFaults, accepted}, // So neither its adapter nor tokens are to blame.
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			playUntilConclusive(t, c.play, c.want)
		})
	}
}

// playUntilConclusive repeats a run that shows nothing, with more time, since on a busy machine a restart may outlast
// the locks. A disagreement, or the rejection of a lock that should be safe, fails the test at once.
func playUntilConclusive(t *testing.T, play player, want verdict) {
	plan, err := fault.ParsePlan(emptyRestarts)
	must(t, err)
	for _, slowdown := range []int{1, 2, 4, 8, 8} {
		plan.Seed++
		fleet := redlocktest.New(t, plan.Nodes, redlocktest.Processes())
		played := play(t, fleet, plan.Slower(slowdown))
		fleet.Close()
		must(t, played.Err)
		holds := suite.Held(played.Records)
		if len(holds) == 0 {
			t.Logf("slowdown %d: nobody got a lock", slowdown)
			continue
		}
		got := agreedVerdict(t, played)
		t.Logf("slowdown %d: %d holds, %d double grants: %s", slowdown, len(holds), len(suite.Crowds(played.Records)), got)
		switch {
		case want == accepted && got != accepted:
			t.Fatalf("both judges say %q: see %s", got, save(t, played))
		case want == accepted && !hasTestedEnough(t, played):
			t.Log("the run has tested too little")
		case got == want:
			return
		}
	}
	t.Fatalf("no run has shown the verdict %q", want)
}

// hasTestedEnough reports whether a run has ten holds and, if its plan has restarts, one restart that a hold has
// outlasted and after which a lock was granted again.
func hasTestedEnough(t *testing.T, played chaos.Outcome) bool {
	holds := suite.Held(played.Records)
	if len(holds) < 10 {
		return false
	}
	lastHold := holds[len(holds)-1]
	for _, restart := range played.Records {
		outlastsIt := func(h suite.Record) bool { return h.Return < restart.Call && restart.Return < suite.End(h) }
		if restart.Kind == suite.Fault && slices.ContainsFunc(holds, outlastsIt) && restart.Return < lastHold.Return {
			return true
		}
	}
	plan, err := fault.ParsePlan(played.Header.Plan)
	must(t, err)
	return len(plan.Faults) == 0
}

func playRedlock(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	open := func() (*redlock.Locker, error) { return procs.Open(plan, fleet.URLs()) }
	operator, err := open()
	must(t, err)
	must(t, procs.Bootstrap(t.Context(), operator))
	must(t, operator.Close())
	return chaos.PlayOn(t.Context(), plan, &procs.Nodes{Fleet: fleet}, procs.Admins(fleet), open)
}

// playInAllWays adds readers, downgrades and resumed locks.
func playInAllWays(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Work = "any"
	return playRedlock(t, fleet, plan)
}

func playWithoutGuard(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Guard = false
	return playRedlock(t, fleet, plan)
}

func playRedsync(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Fencing = false
	cfg := chaos.Config{Plan: plan.String(), Seed: plan.Seed, TTL: plan.TTL, Floors: check.Tally{Holds: 1}}
	found, err := chaos.Judge(t.Context(), fleet, cfg, redsyncOn(fleet))
	must(t, err)
	if len(found.Errors) > 0 || len(found.Worst) == 0 {
		t.Fatalf("the plan was not played: %v", found.Err())
	}
	return chaos.Outcome{Header: found.Worst[0].Header, Records: found.Worst[0].Records}
}

func playRedsyncWithoutFaults(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Faults = nil
	return playRedsync(t, fleet, plan)
}

// redsyncOn returns redsync with its default options. Its holders rely on a lock for as long as Mutex.Until says.
func redsyncOn(fleet *redlocktest.Fleet) chaos.Subject {
	var pools []redsyncredis.Pool
	for _, client := range fleet.Clients() {
		pools = append(pools, goredis.NewPool(client))
	}
	locker := redsync.New(pools...)
	take := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
		mutex := locker.NewMutex(name, redsync.WithExpiry(ttl))
		if err := mutex.LockContext(ctx); err != nil {
			return nil, err
		}
		until := mutex.Until()
		unlock := func(ctx context.Context) error {
			_, err := mutex.UnlockContext(ctx)
			return err
		}
		return &chaos.Taken{Until: func() time.Time { return until }, Unlock: unlock}, nil
	}
	return chaos.Subject{Name: "redsync", Take: take}
}
