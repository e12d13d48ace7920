package main

import (
	"context"
	"flag"
	"fmt"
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
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	logging.Disable()                  // go-redis would log each connection that fails.
	_ = flag.Set("test.parallel", "5") // Plans in real time mostly wait.
	os.Exit(m.Run())
}

// emptyRestarts restarts a majority without its data twice, while some clients hold locks and others wait for them.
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

// A subject is a lock implementation, with the verdict that its histories must get.
type subject struct {
	name string
	run  func(*testing.T, *redlocktest.Fleet, fault.Plan) chaos.Outcome
	want verdict
	// If control is set, a run proves nothing until that subject is proven.
	control  *subject
	isProven bool
}

// When a majority restarts without its data, this library must keep mutual exclusion, whereas redsync and guard=off
// must produce two holders.
//
// On a busy machine a restart may outlast the locks, which hides the violation. The plan is therefore repeated more and
// more slowly, and this library passes only at a speed at which guard=off is rejected.
func TestEmptyRestartsOfRealServers(t *testing.T) {
	redlocktest.RequireServer(t)
	plan, err := fault.ParsePlan(emptyRestarts)
	require.NoError(t, err)
	guardOff := &subject{name: "redlock with guard=off", run: runWithoutGuard, want: twoHolders}
	pending := []*subject{
		guardOff,
		{name: "redlock", run: runRedlock, want: accepted, control: guardOff},
		{name: "redlock with mixed work", run: runMixedWork, want: accepted, control: guardOff},
		{name: "redsync", run: runRedsync, want: twoHolders},
		// This shows that the restarts cause the rejection of redsync, and not its adapter.
		{name: "redsync without restarts", run: runRedsyncWithoutFaults, want: accepted},
	}
	for _, slowdown := range []int{1, 2, 4, 8, 8} {
		plan.Seed++
		t.Run(fmt.Sprint("slowdown ", slowdown), func(t *testing.T) {
			for _, s := range pending {
				t.Run(s.name, func(t *testing.T) {
					t.Parallel()
					s.isProven = s.reproducesVerdict(t, plan.Slower(slowdown))
				})
			}
		})
		pending = slices.DeleteFunc(pending, func(s *subject) bool {
			return s.isProven && (s.control == nil || s.control.isProven)
		})
		if t.Failed() || len(pending) == 0 {
			return
		}
	}
	for _, s := range pending {
		t.Errorf("%s: no run has proven the verdict %q", s.name, s.want)
	}
}

// reproducesVerdict runs a plan once, and reports whether the run demonstrated the expected verdict. It fails the test
// if the checkers disagree or reject an implementation that should be safe.
func (s *subject) reproducesVerdict(t *testing.T, plan fault.Plan) bool {
	outcome := s.run(t, redlocktest.New(t, plan.Nodes, redlocktest.Processes()), plan)
	require.NoError(t, outcome.Err)
	holds := suite.Held(outcome.Records)
	if len(holds) == 0 {
		t.Log("no client acquired a lock")
		return false
	}
	got := mustAgreeOnVerdict(t, outcome)
	t.Logf("%d holds, %d double grants: %s: %s", len(holds), len(suite.Crowds(outcome.Records)), got, mustSaveHistory(t, outcome))
	switch {
	case s.want == accepted && got != accepted:
		t.Errorf("both checkers report %q", got)
	case s.want == accepted && !hasTestedEnough(t, outcome):
		t.Log("the run had insufficient coverage")
		return false
	}
	return got == s.want
}

// hasTestedEnough reports whether a run has ten holds and, if its plan has restarts, one restart that a hold has
// outlasted and after which a lock was granted again.
func hasTestedEnough(t *testing.T, outcome chaos.Outcome) bool {
	holds := suite.Held(outcome.Records)
	if len(holds) < 10 {
		return false
	}
	lastHold := holds[len(holds)-1]
	for _, restart := range outcome.Records {
		outlastsIt := func(h suite.Record) bool { return h.Return < restart.Call && restart.Return < suite.End(h) }
		if restart.Kind == suite.Fault && slices.ContainsFunc(holds, outlastsIt) && restart.Return < lastHold.Return {
			return true
		}
	}
	plan, err := fault.ParsePlan(outcome.Header.Plan)
	require.NoError(t, err)
	return len(plan.Faults) == 0
}

func runRedlock(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	open := func() (*redlock.Locker, error) { return procs.Open(plan, fleet.URLs()) }
	operator, err := open()
	require.NoError(t, err)
	require.NoError(t, procs.Bootstrap(t.Context(), operator))
	require.NoError(t, operator.Close())
	return chaos.PlayOn(t.Context(), plan, &procs.Nodes{Fleet: fleet}, procs.Admins(fleet), open)
}

// runMixedWork adds readers, downgrades and resumed locks.
func runMixedWork(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Work = "any"
	return runRedlock(t, fleet, plan)
}

func runWithoutGuard(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Guard = false
	return runRedlock(t, fleet, plan)
}

func runRedsync(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Fencing = false
	cfg := chaos.Config{Plan: plan.String(), Seed: plan.Seed, TTL: plan.TTL, Floors: check.Tally{Holds: 1}}
	found, err := chaos.Judge(t.Context(), fleet, cfg, redsyncSubject(fleet))
	require.NoError(t, err)
	if len(found.Errors) > 0 || len(found.Worst) == 0 {
		t.Fatalf("the plan did not run: %v", found.Err())
	}
	return chaos.Outcome{Header: found.Worst[0].Header, Records: found.Worst[0].Records}
}

func runRedsyncWithoutFaults(t *testing.T, fleet *redlocktest.Fleet, plan fault.Plan) chaos.Outcome {
	plan.Faults = nil
	return runRedsync(t, fleet, plan)
}

// redsyncSubject returns redsync with its default options. Its holders rely on a lock for as long as Mutex.Until says.
func redsyncSubject(fleet *redlocktest.Fleet) chaos.Subject {
	var pools []redsyncredis.Pool
	for _, client := range fleet.Clients() {
		pools = append(pools, goredis.NewPool(client))
	}
	locker := redsync.New(pools...)
	acquire := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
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
	return chaos.Subject{Name: "redsync", Take: acquire}
}
