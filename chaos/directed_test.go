package chaos

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/report"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

var blindUnlock = handwrittenWith(func(h *handwritten) { h.release = []string{plainDelete} })

// A lock may tolerate only some faults, so the directed plans must inject no others. A late Unlock needs none.
func TestDirectedPlansUseOnlyTheChosenFaults(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	found := judgeOnFiveNodes(t, Config{Faults: []fault.Kind{fault.Pause}}, blindUnlock, "")
	if injected := slices.Collect(maps.Keys(found.Matrix)); len(injected) != 1 || !strings.HasPrefix(injected[0], "pause|") {
		t.Errorf("injected %q", injected)
	}
	if found.Runs != 2 || !strings.Contains(fmt.Sprint(found.Err()), "In the plan with seed 1, the holder calls Unlock") {
		t.Errorf("%d plans: %v", found.Runs, found.Err())
	}
}

func TestJudgeReportNamesTheSubjectAndGivesTheAdvice(t *testing.T) {
	const advice = "the holder calls Unlock after more than a TTL. Check that a key is deleted only"
	var r report.Report
	judgeOnFiveNodes(t, Config{Faults: []fault.Kind{fault.Pause}}, blindUnlock, advice).Report(&r)
	dir := t.TempDir()
	require.NoError(t, report.Write(dir, &r))
	for file, subject := range map[string]string{
		report.HTML:     "<dt>Lock under test</dt><dd>handwritten</dd>",
		report.Markdown: "Lock under test: ",
		report.JSON:     `"subject": "handwritten"`,
	} {
		content, err := os.ReadFile(filepath.Join(dir, file))
		require.NoError(t, err)
		require.Contains(t, string(content), advice, subject)
		if strings.Contains(string(content), "<dt>Library</dt>") {
			t.Errorf("%s shows an unknown library", file)
		}
	}
}

func TestDirectedPlanCanBeReplayed(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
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
	for name, c := range map[string]struct {
		cfg      Config
		wantTTLs int
	}{
		"default":     {Config{}, 10},
		"with Runs":   {Config{Runs: 1}, 20},
		"with Floors": {Config{Floors: check.Tally{Holds: 1}}, 20},
	} {
		cfg := c.cfg
		cfg.Faults = []fault.Kind{fault.Slow}
		found := judgeOnFiveNodes(t, cfg, handwrittenWith(func(*handwritten) {}), "")
		require.NoError(t, found.Err())
		random := found.Worst[slices.IndexFunc(found.Worst, func(x Exhibit) bool { return x.Seed == 0 })]
		plan, err := fault.ParsePlan(random.Header.Plan)
		require.NoError(t, err)
		if got := int(plan.Duration / plan.TTL); got != c.wantTTLs {
			t.Errorf("%s: the random plan lasts %d TTLs, want %d", name, got, c.wantTTLs)
		}
		if want := check.Records(random.Header, random.Records, check.Tally{}).Stats.Holds; found.Stats.Holds != want {
			t.Errorf("%s: %d acquisitions were counted, but the random plan had %d", name, found.Stats.Holds, want)
		}
	}
}

// The flush would fail on a node that is paused or rejects logins, and make the run undecided.
func TestFinalScriptFlushFollowsAllOtherFaults(t *testing.T) {
	pause := fault.Fault{Kind: fault.Pause, Nodes: []int{1}, At: 8 * time.Second, For: 3 * time.Second}
	generate := endingWithScriptFlush(func(uint64, Config) fault.Plan {
		return fault.Plan{Nodes: 3, TTL: time.Second, Duration: 10 * time.Second, Faults: []fault.Fault{pause}}
	})
	p := generate(0, Config{})
	flush := p.Faults[len(p.Faults)-1]
	if flush.Kind != fault.ScriptFlush || flush.At <= pause.At+pause.For || flush.At >= p.Duration {
		t.Errorf("got the plan\n%v", p)
	}
}

// This lock has no timeouts of its own, so go-redis would send its release again after the partition.
func TestReleaseIsLostDespiteRetries(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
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

// Many libraries give up after a few attempts. Such a lock is not stuck while it waits for a lost release to expire.
func TestLockWithLimitedRetriesPasses(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	impatient := func(_ *testing.T, nodes []redis.UniversalClient) Subject {
		lock := newHandwritten(nodes)
		return Subject{Take: func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
			ctx, stop := context.WithTimeout(ctx, ttl/10)
			defer stop()
			return lock.take(ctx, name, ttl)
		}}
	}
	require.NoError(t, judgeOnFiveNodes(t, Config{Faults: []fault.Kind{fault.Cut}}, impatient, "").Err())
}

// This lock is never granted, which says nothing about the mistakes that the first directed plan exposes.
func TestUnrelatedFailureEndsDirectedPlansWithoutAdvice(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	neverGranted := func(*testing.T, []redis.UniversalClient) Subject {
		return Subject{Take: func(context.Context, string, time.Duration) (*Taken, error) { return nil, errors.New("broken") }}
	}
	found := judgeOnFiveNodes(t, Config{Faults: []fault.Kind{fault.Cut}}, neverGranted, "")
	if text := fmt.Sprint(found.Err()); found.Runs != 2 || !strings.Contains(text, "broken") || strings.Contains(text, "Check that") {
		t.Errorf("%d plans: %s", found.Runs, text)
	}
}

// With its default timeouts, go-redis would wait out the partition and then retry successfully.
func TestOutageFailsRequestsWithLongTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 1, redlocktest.Piped())
		options := fleet.Node(0).Options()
		options.PoolSize = 1000
		db := redis.NewClient(options)
		defer db.Close()
		var failures atomic.Int64
		take := func(context.Context, string, time.Duration) (*Taken, error) {
			if err := db.Ping(context.Background()).Err(); err != nil {
				failures.Add(1)
				return nil, err
			}
			return &Taken{Unlock: func(context.Context) error { return nil }}, nil
		}
		plan := failedRenewalPlan(directedPlanBase(0, Config{Size: 1, TTL: 3 * time.Second}))
		_, err := Judge(t.Context(), fleet, Config{Plan: plan.String()}, Subject{Take: take})
		require.NoError(t, err)
		if failures.Load() == 0 {
			t.Error("the outage only delayed the requests")
		}
	})
}
