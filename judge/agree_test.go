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

// suiteVerdict returns what the suite's own checkers say of exclusion and tokens.
func suiteVerdict(played chaos.Outcome) verdict {
	played.Header.Leases = true // The second judge demands exclusion of every history.
	summary := check.Records(played.Header, played.Records, check.Tally{})
	overlap := summary.Result("overlap")
	order := summary.Result("model").Verdict
	if played.Header.Tokens {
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

// agreedVerdict gives a history to both judges. It fails the test unless both decide, and say the same.
func agreedVerdict(t *testing.T, played chaos.Outcome) verdict {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, suite.WriteAll(&file, played.Header, played.Records))
	first := suiteVerdict(played)
	second, reason := judge(&file, patience)
	if first != second || second == undecided {
		t.Fatalf("the suite says %q, and the second judge %q (%s): see %s", first, second, reason, save(t, played))
	}
	return second
}

// save writes a history and returns its path. The file stays if the test fails or REDLOCK_CHAOS_DIR is set.
func save(t *testing.T, played chaos.Outcome) string {
	dir := chaos.Dir(t)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	file, err := os.CreateTemp(dir, path.Base(t.Name())+"-*.history")
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, suite.WriteAll(file, played.Header, played.Records))
	return file.Name()
}

func TestJudgesAgreeOnSimulatedAndPerturbedHistories(t *testing.T) {
	faults := []fault.Kind{fault.KillEmpty, fault.Cut, fault.KillClient, fault.StopClient}
	seen := make(map[verdict]int)
	for seed, work := range []string{"", "shared", "sets", "any"} {
		plan := fault.Plan{
			Tier: string(chaos.Sim), Seed: uint64(seed), Work: work, Nodes: 3, Clients: 4, Names: 2, Persist: "none",
			TTL: time.Second, MaxTTL: time.Second, Drift: 0.01, Duration: 6 * time.Second, Guard: true, Fencing: true,
		}
		played := chaos.Outcome(sim.Run(t, fault.Generate(plan, faults, false)).Result)
		require.NoError(t, played.Err)
		if got := agreedVerdict(t, played); got != accepted {
			t.Fatalf("work %q: both judges say %q: see %s", work, got, save(t, played))
		}
		random := rand.New(rand.NewPCG(plan.Seed, 0))
		for range 40 {
			seen[agreedVerdict(t, perturb(played, random))]++
		}
	}
	t.Log(seen)
	for _, v := range []verdict{accepted, twoHolders, badTokens} {
		if seen[v] < 5 {
			t.Errorf("only %d perturbed histories got the verdict %q", seen[v], v)
		}
	}
}

// perturb returns a copy of a history in which one hold is changed to just fit, or just not fit, before the next.
func perturb(played chaos.Outcome, random *rand.Rand) chaos.Outcome {
	played.Records = slices.Clone(played.Records)
	var neighbours [][2]*suite.Record
	latest := make(map[string]*suite.Record)
	for i := range played.Records {
		r := &played.Records[i]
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
	return played
}
