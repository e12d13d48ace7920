package democmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/groups"
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// runDemoDuring runs a demo in simulated time, so that machine load does not matter, and interrupts it when scenario
// returns. It returns the demo's output followed by "exit N".
func runDemoDuring(t *testing.T, d Command, scenario func(*redlocktest.Fleet)) (text string) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := newDemo(d)
		sim.fleet = redlocktest.New(t, embeddedNodeCount, redlocktest.Piped())
		sim.dial = func(opts ...redlock.Option) (*groups.Groups, error) {
			return groups.New(1, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
				return redlock.New(sim.fleet.Clients(), append(opts, inGroup)...)
			})
		}
		for _, n := range sim.fleet.Nodes() {
			// Without a delay, no simulated time would pass. It also lengthens the workers' pauses.
			n.Delay(15 * time.Millisecond)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		go func() {
			scenario(sim.fleet)
			interrupt()
		}()
		var out strings.Builder
		status := sim.runAndPrintSummary(ctx, cli.Streams{Stdout: &out, Stderr: &out}, func() {})
		text = fmt.Sprint(&out, "exit ", status)
		<-ctx.Done()
	})
	return text
}

// A demo shows a node that restarts empty, the end of a quarantine, an outage, a renewed lock, and a lock
// that an operator deletes.
func TestDemoReportsFaultsAndRecovery(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	d := Command{Duration: 15 * time.Second, Seed: new(uint64(1)), Workers: 2, TTL: 2 * time.Second}
	clitest.AssertMatches(t, runDemoDuring(t, d, func(*redlocktest.Fleet) { time.Sleep(13 * time.Second) }),
		`node \d: restart without data$`, `node \d: voting again \S+s after the restart`,
		`quorum lost: 2 of 5 nodes voting, 3 required$`, `quorum restored: [34] of 5 nodes voting$`, `  renewed [1-9]\d*  lost [1-9]`,
		`operator: ForceUnlock of "backup" \(held by w\d+\)$`, `w\d+ lost "backup": force-unlocked \S+ ago \(token \d+\)$`,
		`^verdict  passed:`, `Lockers, 12\S+s of 15s$`, `^  tokens        increasing `, `^  renewed locks [1-9]`,
		`^  lost locks    [1-9] +[1-9]\d* deleted`, `^  quarantines   [1-9] .*; [1-9] completed$`, `leftover keys 0 +on all 5`, `^exit 0$`)
}

// userNodes makes a simulated demo treat its nodes as the user's nodes.
var userNodes = slices.Repeat(connect.NodeList{"redis://never-dialled"}, embeddedNodeCount)

// On new external nodes, the demo waits for the whole quarantine instead of skipping it. The wait does not count
// towards --duration.
func TestDemoWaitsForQuarantine(t *testing.T) {
	d := Command{Duration: time.Second, Nodes: userNodes, Workers: 2, TTL: 2 * time.Second, MaxTTL: 30 * time.Second}
	text := runDemoDuring(t, d, func(fleet *redlocktest.Fleet) {
		time.Sleep(d.MaxTTL - time.Second)
		l, err := redlock.New(fleet.Clients())
		if err != nil {
			t.Error(err)
			return
		}
		defer l.Close()
		if _, err := l.TryLock(context.Background(), "pay"); !errors.Is(err, node.ErrQuarantine) {
			t.Errorf("a lock shortly before the end of the quarantine: %v", err)
		}
		time.Sleep(10 * time.Second)
	})
	clitest.AssertMatches(t, text, `\Aredlock: waiting about (29|30)s for quarantined nodes`, `^verdict  passed:`, `^exit 0$`)
	if n := strings.Count(text, "quarantined") + strings.Count(text, "in quarantine"); n != 1 {
		t.Errorf("the quarantine is reported %d times, want once:\n%s", n, text)
	}
}

// Ctrl-C ends the wait for a quarantine, and there is no verdict on a run that never began.
func TestDemoIsInterruptedInTheQuarantine(t *testing.T) {
	d := Command{Duration: time.Second, Nodes: userNodes, Workers: 2, TTL: 2 * time.Second}
	clitest.AssertMatches(t, runDemoDuring(t, d, func(*redlocktest.Fleet) { time.Sleep(3 * time.Second) }), `skip the wait with redlock init --force\.\nredlock: interrupted\nexit 3\z`)
}

// Each eviction restarts the quarantine, so waiting does not help.
func TestDemoGivesUpOnNodesThatKeepEvicting(t *testing.T) {
	d := Command{Duration: time.Second, Nodes: userNodes, Workers: 2, TTL: 2 * time.Second}
	text := runDemoDuring(t, d, func(fleet *redlocktest.Fleet) {
		ctx := context.Background()
		for range 20 {
			for _, n := range fleet.Nodes() {
				n.Client().ConfigSet(ctx, "maxmemory-policy", "volatile-lru")
				n.Client().Set(ctx, "cached", "page", time.Hour)
				n.Client().ConfigSet(ctx, "maxmemory", "1")
			}
			time.Sleep(2 * time.Second)
		}
	})
	clitest.AssertMatches(t, text, `^redlock: stopped waiting because the nodes were quarantined again: .*has evicted keys.*noeviction`, `^exit 3$`)
}

// Deleting a held lock from the nodes lets two workers hold it. The demo must report that and exit with status 1.
func TestDemoFailsOnOverlap(t *testing.T) {
	d := Command{Duration: time.Minute, Nodes: userNodes, Workers: 2, TTL: 2 * time.Second}
	clitest.AssertMatches(t, runDemoDuring(t, d, func(fleet *redlocktest.Fleet) {
		time.Sleep(connect.DefaultMaxTTL + time.Second) // The nodes are new.
		for range 10 {
			time.Sleep(200 * time.Millisecond)
			for _, n := range fleet.Nodes() {
				n.Client().Del(context.Background(), keyPrefix+longHoldName)
			}
		}
	}), `OVERLAP: w\d+ and w\d+ held "backup" concurrently`, `^exit 1$`)
}

// TestFaultPlanInvariants checks the plans of many seeds against these rules:
//
//   - Each seed gives its own plan, and always the same one.
//   - A majority votes, except during outages, in which exactly a majority does not.
//   - No node has two faults at a time, or a fault during its quarantine.
//   - At most one node at a time is without its data.
//   - Every fault ends before the run does.
//   - A run that is long enough has an outage and a complete quarantine.
func TestFaultPlanInvariants(t *testing.T) {
	for _, d := range []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 8 * time.Second, 15 * time.Second, time.Minute} {
		for _, ttl := range []time.Duration{100 * time.Millisecond, 2 * time.Second, 30 * time.Second} {
			used := map[fault.Kind]int{}
			for seed := range uint64(100) {
				faults := planFaults(seed, d, ttl)
				if !reflect.DeepEqual(faults, planFaults(seed, d, ttl)) || reflect.DeepEqual(faults, planFaults(seed+1, d, ttl)) {
					t.Fatalf("seed %d is not deterministic, or gives the same plan as the next seed: %v", seed, faults)
				}
				for _, f := range faults {
					used[f.Kind]++
				}
				if why := brokenRule(faults, d, ttl); why != "" {
					t.Fatalf("seed %d, %s, TTL %s: %s in\n%v", seed, d, ttl, why, faults)
				}
			}
			for _, s := range faultDescriptions {
				if used[s.kind] == 0 {
					t.Errorf("%s, TTL %s: none of 100 seeds generates a %s fault", d, ttl, s.kind)
				}
			}
		}
	}
}

// brokenRule describes the first rule that a plan breaks, or returns "" if it breaks none.
func brokenRule(faults []fault.Fault, d, ttl time.Duration) string {
	// end returns when a fault is over, including any quarantine after it.
	end := func(f fault.Fault) time.Duration {
		if f.Kind == fault.KillEmpty {
			return f.At + f.For + ttl
		}
		return f.At + f.For
	}
	outages := 0
	var outageEnd time.Duration
	hasCompleteQuarantine := false
	slices.SortFunc(faults, func(f, g fault.Fault) int { return cmp.Compare(f.At, g.At) })
	for _, f := range faults {
		// Count the faults that are active when f starts.
		var faultsOnSameNode, nonVotingNodes, emptyNodes int
		for _, g := range faults {
			if g.At > f.At || f.At >= end(g) {
				continue
			}
			if g.Nodes[0] == f.Nodes[0] {
				faultsOnSameNode++
			}
			if g.Kind != fault.Slow {
				nonVotingNodes++
			}
			if g.Kind == fault.KillEmpty {
				emptyNodes++
			}
		}
		switch {
		case f.For <= 0 || f.At < min(d, 10*time.Second)/20 || f.At+f.For > d:
			return "a fault outside the allowed time range"
		case faultsOnSameNode > 1 || emptyNodes > 1 || nonVotingNodes > quorum.Majority(embeddedNodeCount):
			return fmt.Sprintf("at %v: %d faults of one node, %d nodes empty, %d down", f.At, faultsOnSameNode, emptyNodes, nonVotingNodes)
		case nonVotingNodes == quorum.Majority(embeddedNodeCount) && f.Kind != fault.Slow && f.At >= outageEnd:
			outages++
			outageEnd = f.At + min(d, 10*time.Second)/4
		}
		hasCompleteQuarantine = hasCompleteQuarantine || f.Kind == fault.KillEmpty && end(f) <= d
	}
	switch {
	case outages != max(1, int((d+2*time.Second)/(10*time.Second))):
		return fmt.Sprint(outages, " outages")
	case d >= 8*time.Second && ttl <= 2*time.Second && !hasCompleteQuarantine:
		return "no complete quarantine"
	}
	return ""
}
