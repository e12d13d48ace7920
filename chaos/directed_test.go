package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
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
