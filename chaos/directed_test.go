package chaos

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

var blindUnlock = handwrittenWith(func(h *handwritten) { h.release = []string{plainDelete} })

// A lock may tolerate only some faults, so the directed plans must inject no others. A late Unlock needs none.
func TestDirectedPlansUseOnlyTheChosenFaults(t *testing.T) {
	found := judgeOnFiveNodes(t, Config{Faults: []fault.Kind{fault.Pause}}, blindUnlock, "")
	if injected := slices.Collect(maps.Keys(found.Matrix)); len(injected) != 1 || !strings.HasPrefix(injected[0], "pause|") {
		t.Errorf("injected %q", injected)
	}
	if found.Runs != 2 || !strings.Contains(fmt.Sprint(found.Err()), "In the plan with seed 1, the holder calls Unlock") {
		t.Errorf("%d plans: %v", found.Runs, found.Err())
	}
}

func TestDirectedPlanCanBeReplayed(t *testing.T) {
	dir := t.TempDir()
	judgeOnFiveNodes(t, Config{Dir: dir}, blindUnlock, "In the plan with seed 1,")
	cfg, err := Load(dir+"/nodes-1.plan", Config{})
	require.NoError(t, err)
	if found := judgeOnFiveNodes(t, cfg, blindUnlock, ""); found.Runs != 1 || found.Grants == 0 {
		t.Errorf("%d plans: %v", found.Runs, found.Err())
	}
	require.NoError(t, judgeOnFiveNodes(t, cfg, handwrittenWith(func(*handwritten) {}), "").Err())
}

// Only the random plans count towards the coverage minimums. They are shortened only in a default run.
func TestOnlyRandomPlansAddCoverage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for runs, wantTTLs := range map[int]int{0: 10, 1: 20} {
		cfg := Config{Runs: runs, Faults: []fault.Kind{fault.Slow}}
		found := judgeOnFiveNodes(t, cfg, handwrittenWith(func(*handwritten) {}), "")
		require.NoError(t, found.Err())
		random := found.Worst[slices.IndexFunc(found.Worst, func(x Exhibit) bool { return x.Seed == 0 })]
		plan, err := fault.ParsePlan(random.Header.Plan)
		require.NoError(t, err)
		if got := int(plan.Duration / plan.TTL); got != wantTTLs {
			t.Errorf("Runs %d: the random plan lasts %d TTLs, want %d", runs, got, wantTTLs)
		}
		if want := check.Records(random.Header, random.Records, check.Tally{}).Stats.Holds; found.Stats.Holds != want {
			t.Errorf("Runs %d: %d acquisitions were counted, but the random plan had %d", runs, found.Stats.Holds, want)
		}
	}
}

// This lock has no timeouts of its own, so go-redis would send its release again after the partition.
func TestReleaseIsLostDespiteRetries(t *testing.T) {
	withoutTTL := func(_ *testing.T, nodes []redis.UniversalClient) Subject {
		take := func(ctx context.Context, name string, _ time.Duration) (*Taken, error) {
			value := rand.Text()
			for !nodes[0].SetNX(ctx, name, value, 0).Val() {
				workload.Idle(ctx, time.Second)
				if ctx.Err() != nil {
					return nil, ctx.Err()
				}
			}
			unlock := func(ctx context.Context) error { return nodes[0].Eval(ctx, deleteIfOwner, []string{name}, value).Err() }
			return &Taken{Unlock: unlock}, nil
		}
		return Subject{Take: take}
	}
	plan := lostReleasePlan(directedPlanBase(0, Config{TTL: 600 * time.Millisecond}))
	if found := judgeOnFiveNodes(t, Config{Plan: plan.String()}, withoutTTL, ""); found.Checks["recovery"].Verdict != report.Violated {
		t.Errorf("the lock is not stuck: %v", found.Err())
	}
}

// A lock without a rollback stays blocked only while attempts are frequent. The calls of the recovery phase are the only
// ones that wait for longer than a TTL.
func TestRecoveryPhaseKeepsTheLockContended(t *testing.T) {
	plan := staggeredRecoveryPlan(directedPlanBase(0, Config{TTL: 600 * time.Millisecond}))
	var longCalls atomic.Int64
	take := func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
		began := time.Now()
		<-ctx.Done()
		if name == stage.Names(plan)[0] && time.Since(began) > ttl {
			longCalls.Add(1)
		}
		return nil, ctx.Err()
	}
	neverGranted := func(*testing.T, []redis.UniversalClient) Subject { return Subject{Take: take} }
	judgeOnFiveNodes(t, Config{Plan: plan.String()}, neverGranted, "")
	if got := longCalls.Load(); got != int64(plan.Clients) {
		t.Errorf("%d calls waited in the recovery phase, want %d", got, plan.Clients)
	}
}
