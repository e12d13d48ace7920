package chaos

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

var (
	firstSetNXSeed = flag.Uint64("setnx.first", 0, "the first seed of TestJudgeRejectsSetNX")
	setNXSeeds     = flag.Uint64("setnx.seeds", 1, "the number of seeds of TestJudgeRejectsSetNX")
)

// setNXLock returns a plain SET NX lock on the first node of a fleet.
func setNXLock(fleet *redlocktest.Fleet, retryInterval time.Duration) Subject {
	db := fleet.Clients()[0]
	take := func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
		value := rand.Text()
		unlock := func(ctx context.Context) error { return db.Eval(ctx, deleteIfOwner, []string{name}, value).Err() }
		for ctx.Err() == nil {
			until := time.Now().Add(ttl)
			if db.SetNX(ctx, name, value, ttl).Val() {
				return &Taken{Unlock: unlock, Until: func() time.Time { return until }}, nil
			}
			workload.Idle(ctx, retryInterval)
		}
		return nil, ctx.Err()
	}
	return Subject{Name: "SET NX", Take: take}
}

// mustLoadDataLossPlan returns the Config that replays the data loss plan of a run. That plan must have failed,
// whatever the random plans have found.
func mustLoadDataLossPlan(t *testing.T, found *Found) Config {
	t.Helper()
	lastSeed := found.Config.Seed + uint64(found.Runs) - 1
	cfg, err := Load(fmt.Sprintf("%s/nodes-%d.plan", found.Config.Dir, lastSeed), Config{})
	require.NoError(t, err)
	if !strings.Contains(cfg.Plan, "work "+fault.DeadlinesWork) {
		t.Fatalf("the last plan is not the data loss plan:\n%s", cfg.Plan)
	}
	return cfg
}

func requireTwoHolders(t *testing.T, found *Found, err error) {
	t.Helper()
	require.NoError(t, err)
	if found.Grants == 0 || found.Err() == nil {
		t.Fatalf("%d double grants under the faults %v: %v", found.Grants, found.Stats.Faults, found.Err())
	}
}

// A SET NX lock is granted twice when its node is flushed. Judge must detect that regardless of the lock's retry
// interval, and again when the saved plan is replayed.
func TestJudgeRejectsSetNX(t *testing.T) {
	for _, retryInterval := range []time.Duration{10 * time.Millisecond, 5 * time.Second} {
		rejected := 0
		for seed := *firstSetNXSeed; seed < *firstSetNXSeed+*setNXSeeds; seed++ {
			t.Run(fmt.Sprintf("retry %v seed %d", retryInterval, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fleet := redlocktest.New(t, 1, redlocktest.Piped())
					found, err := Judge(t.Context(), fleet, Config{Seed: seed, Dir: t.TempDir()}, setNXLock(fleet, retryInterval))
					requireTwoHolders(t, found, err)

					fleet = redlocktest.New(t, 1, redlocktest.Piped())
					found, err = Judge(t.Context(), fleet, mustLoadDataLossPlan(t, found), setNXLock(fleet, retryInterval))
					requireTwoHolders(t, found, err)
					rejected++
				})
			})
		}
		t.Logf("retry interval %v: rejected and replayed on %d of %d seeds", retryInterval, rejected, *setNXSeeds)
	}
}

// This lock takes so long to acquire that it is not yet held when the nodes are flushed. The run must not pass.
func TestJudgeReportsThatTheFlushMissedTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		lock := setNXLock(fleet, time.Second)
		slowTake := func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
			time.Sleep(ttl / 2)
			return lock.Take(ctx, name, ttl)
		}
		found, err := Judge(t.Context(), fleet, Config{}, Subject{Take: slowTake})
		require.NoError(t, err)
		if !strings.Contains(fmt.Sprint(found.Err()), dataLossMissed) {
			t.Errorf("result: %v", found.Err())
		}
	})
}

// newFound returns a result without any acquisitions, which misses the coverage minimums. The extra plan that flushes
// the nodes must then not run.
func TestDataLossPlanIsSkippedIfCoverageIsInsufficient(t *testing.T) {
	cfg := Config{Tier: Nodes, TTL: time.Second}
	player := Player{Play: func(context.Context, *testing.T, fault.Plan) Outcome {
		t.Error("the data loss plan ran, although the random plans have tested nothing")
		return Outcome{}
	}}
	runDataLossPlan(t.Context(), cfg, player, newFound(cfg, player))
}

// The node is so slow that the flush comes before the lock is held. That can hide a violation only if the restart guard
// is off.
func TestMissedFlushFailsAttackOnlyWithoutRestartGuard(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	attackSlowNode := func(opts ...redlock.Option) (verdict error) {
		synctest.Test(t, func(t *testing.T) {
			fleet := redlocktest.New(t, 1, redlocktest.Piped())
			fleet.Node(0).Delay(70 * time.Millisecond)
			opts = append(opts, redlock.WithNodeTimeout(290*time.Millisecond))
			found, err := Attack(t.Context(), fleet, Config{Faults: []fault.Kind{fault.Flush}}, opts...)
			require.NoError(t, err)
			verdict = found.Err()
		})
		return verdict
	}
	require.NoError(t, attackSlowNode())
	if err := attackSlowNode(redlock.WithoutRestartGuard()); !strings.Contains(fmt.Sprint(err), dataLossMissed) {
		t.Errorf("without the restart guard: %v", err)
	}
}

// Judge never flushes a user's master. It reports that data loss went untested, unless the caller chose other faults.
func TestJudgeReportsThatUserNodesCannotLoseData(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	direct, proxied := startUserNode(t)
	db := direct.Node(0).Client()
	require.NoError(t, db.Set(t.Context(), "precious", "data", 0).Err())
	for _, faults := range [][]fault.Kind{nil, {fault.Slow}} {
		cfg := Config{TTL: 50 * time.Millisecond, Faults: faults, Floors: check.Tally{Holds: 1}}
		found, err := Judge(t.Context(), proxied, cfg, setNXLock(proxied, 10*time.Millisecond))
		require.NoError(t, err)
		if reported := strings.Contains(fmt.Sprint(found.Err()), dataLossUnsupported); reported != (faults == nil) {
			t.Errorf("with the faults %v: %v", faults, found.Err())
		}
	}
	require.NoError(t, db.Get(t.Context(), "precious").Err())
}

func TestJudgePassesThisLibraryWithDefaultOptions(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, nodes := range []int{1, 2, 3} {
		synctest.Test(t, func(t *testing.T) {
			fleet := redlocktest.New(t, nodes, redlocktest.Piped())
			locker, err := redlock.New(fleet.Clients())
			require.NoError(t, err)
			defer locker.Close()
			take := func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
				lock, err := locker.Lock(ctx, name, redlock.TTL(ttl))
				if err != nil {
					return nil, err
				}
				return &Taken{Unlock: lock.Unlock, Until: lock.Until, Lost: lock.Context().Done(), Token: lock.Token()}, nil
			}
			found, err := Judge(t.Context(), fleet, Config{Dir: Dir(t)}, Subject{Take: take, Tokens: true})
			require.NoError(t, err)
			assertRunPassed(t, found)
			if c := found.Checks[dataLossCheck]; c == nil || c.Verdict != report.OK {
				t.Errorf("%d nodes: data loss was not tested: %+v", nodes, c)
			}
		})
	}
}

func TestAttackRejectsLockerWithoutRestartGuard(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for _, nodes := range []int{1, 2, 3} {
		synctest.Test(t, func(t *testing.T) {
			attack := func(cfg Config) *Found {
				fleet := redlocktest.New(t, nodes, redlocktest.Piped())
				found, err := Attack(t.Context(), fleet, cfg, redlock.WithoutRestartGuard(), redlock.WithTTL(30*time.Second))
				requireTwoHolders(t, found, err)
				return found
			}
			found := attack(Config{Dir: t.TempDir()})
			attack(mustLoadDataLossPlan(t, found))
		})
	}
}

// Client 1 holds a lock from granted to ended, the nodes are flushed from time 20 to 22, and client 2 calls at
// contenderCalls. The flush counts only if client 2 had a chance to acquire the lock while client 1 still held it.
func TestFlushHitContendedLock(t *testing.T) {
	const ttl = 100
	flush := history.Record{Kind: history.Fault, Call: 20, Return: 22}
	for name, c := range map[string]struct {
		granted, ended, contenderCalls time.Duration
		lost, want                     bool
	}{
		"new call while held":              {granted: 1, ended: 90, contenderCalls: 25, want: true},
		"granted during the flush":         {granted: 21, ended: 90, contenderCalls: 25},
		"contender may never retry":        {granted: 1, ended: 90, contenderCalls: 15},
		"contender calls too late":         {granted: 1, ended: 90, contenderCalls: 89},
		"holder notified immediately":      {granted: 1, ended: 21, contenderCalls: 15, lost: true, want: true},
		"lock lost before the flush":       {granted: 1, ended: 19, contenderCalls: 15, lost: true},
		"lock expires without a contender": {granted: 1, ended: 100, contenderCalls: 15, lost: true},
	} {
		hold := history.Record{Kind: history.Hold, Client: 1, Return: c.granted, End: c.ended, Until: ttl, How: history.Released}
		if c.lost {
			hold.How = history.Lost
		}
		contender := history.Record{Kind: history.Try, Client: 2, Call: c.contenderCalls, Return: ttl}
		if got := flushHitContendedLock([]history.Record{flush, hold, contender}, ttl); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A lock without a restart guard fails because of the flush, and passes with the faults that the error recommends.
func TestErrorExplainsHowToExcludeDataLoss(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	unguarded := handwrittenWith(func(h *handwritten) { h.acquire = []string{setIfFree} })
	text := fmt.Sprint(judgeOnFiveNodes(t, Config{}, unguarded, "").Err())
	_, advice, _ := strings.Cut(text, "set Config.Faults to []fault.Kind{")
	if !strings.Contains(text, `faults during that hold: "100ms node 1,2,3,4,5 flush"`) || advice == "" {
		t.Fatal(text)
	}
	var cfg Config
	for kind := range strings.SplitSeq(strings.TrimSuffix(advice, "}."), ", ") {
		cfg.Faults = append(cfg.Faults, fault.Kind(strings.Trim(kind, `"`)))
	}
	found := judgeOnFiveNodes(t, cfg, unguarded, "")
	require.NoError(t, found.Err())
	// The random plan takes the place of the directed plan for tokens, which this lock does not have.
	if found.Runs != len(directedPlans) {
		t.Errorf("%d plans ran with the faults %v", found.Runs, cfg.Faults)
	}
}
