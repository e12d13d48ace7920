package main

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
	suite "github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/internal/test/require"
)

// suiteVerdict returns the verdict of the suite's own checkers on mutual exclusion and tokens.
func suiteVerdict(outcome chaos.Outcome) verdict {
	outcome.Header.Leases = true // The Porcupine model requires mutual exclusion in every history.
	summary := check.Records(outcome.Header, outcome.Records, check.Tally{})
	overlap := summary.Result("overlap")
	order := summary.Result("model").Verdict
	if outcome.Header.Tokens {
		order = order.And(summary.Result("tokens").Verdict)
	}
	switch {
	case overlap.Counts[check.DoubleGrant] > 0:
		return twoHolders
	case order == check.False:
		return badTokens
	case overlap.Verdict.And(order) == check.True:
		return accepted
	}
	return undecided
}

// mustAgreeOnVerdict checks a history with both the suite's checkers and Porcupine, and returns their verdict. It fails
// the test if they disagree or are undecided.
func mustAgreeOnVerdict(t *testing.T, outcome chaos.Outcome) verdict {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, suite.WriteAll(&file, outcome.Header, outcome.Records))
	first := suiteVerdict(outcome)
	second, reason := checkHistory(&file, hangTimeout)
	if first != second || second == undecided {
		t.Fatalf("the suite reports %q, but Porcupine reports %q (%s): see %s", first, second, reason, mustSaveHistory(t, outcome))
	}
	return second
}

// mustSaveHistory writes a history and returns its path. The file is kept if the test fails or REDLOCK_CHAOS_DIR is
// set.
func mustSaveHistory(t *testing.T, outcome chaos.Outcome) string {
	dir := chaos.Dir(t)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	file, err := os.CreateTemp(dir, path.Base(t.Name())+"-*.history")
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, suite.WriteAll(file, outcome.Header, outcome.Records))
	return file.Name()
}

// The suite's checkers and Porcupine both accept simulated histories, and still agree after one hold is changed to be
// barely valid or barely invalid.
func TestCheckersAgreeOnSimulatedAndPerturbedHistories(t *testing.T) {
	faults := []fault.Kind{fault.KillEmpty, fault.Cut, fault.KillClient, fault.StopClient}
	seen := make(map[verdict]int)
	for seed, work := range []string{"", "shared", "sets", "any"} {
		plan := fault.Plan{
			Tier: string(chaos.Sim), Seed: uint64(seed), Work: work, Nodes: 3, Clients: 4, Names: 2, Persist: "none",
			TTL: time.Second, MaxTTL: time.Second, Drift: 0.01, Duration: 6 * time.Second, Guard: true, Fencing: true,
		}
		outcome := chaos.Outcome(sim.Run(t, fault.Generate(plan, faults, false)).Result)
		require.NoError(t, outcome.Err)
		if got := mustAgreeOnVerdict(t, outcome); got != accepted {
			t.Fatalf("work %q: both checkers report %q: see %s", work, got, mustSaveHistory(t, outcome))
		}
		random := rand.New(rand.NewPCG(plan.Seed, 0))
		for range 40 {
			seen[mustAgreeOnVerdict(t, perturb(outcome, random))]++
		}
	}
	t.Log(seen)
	for _, v := range []verdict{accepted, twoHolders, badTokens} {
		if seen[v] < 5 {
			t.Errorf("only %d perturbed histories got the verdict %q", seen[v], v)
		}
	}
}

// perturb returns a copy of a history in which one hold's end, token or mode is changed so that it may just conflict
// with the next hold.
func perturb(outcome chaos.Outcome, random *rand.Rand) chaos.Outcome {
	outcome.Records = slices.Clone(outcome.Records)
	var neighbours [][2]*suite.Record
	latest := make(map[string]*suite.Record)
	for i := range outcome.Records {
		r := &outcome.Records[i]
		if r.Kind != suite.Hold {
			continue
		}
		if before := latest[r.Name]; before != nil {
			neighbours = append(neighbours, [2]*suite.Record{before, r})
		}
		latest[r.Name] = r
	}
	pair := neighbours[random.IntN(len(neighbours))]
	changed, next := pair[0], pair[1]
	nearNextGrant := max(changed.Return, next.Return-1+time.Duration(random.IntN(3)))
	switch random.IntN(4) {
	case 0:
		changed.End = nearNextGrant
	case 1:
		changed.How = suite.Lost
		changed.Until = nearNextGrant
		changed.End = nearNextGrant + time.Second
	case 2:
		changed.Token = next.Token - 1 + random.Uint64N(3)
	case 3:
		changed.Mode = suite.Exclusive
		next.Mode = suite.Shared
	}
	changed.Freed = changed.End
	return outcome
}
