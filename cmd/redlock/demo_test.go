package main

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
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// simulate plays a demo in simulated time, where it does not matter how busy the machine is. Something
// else is done to the nodes meanwhile, and ends it. The result is all that it prints, and its exit status.
func simulate(t *testing.T, d demoCmd, meanwhile func(*redlocktest.Fleet)) (text string) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBoard(d)
		b.fleet = redlocktest.New(t, nodes, redlocktest.Piped())
		b.connect = func(opts ...redlock.Option) (*redlock.Locker, error) { return redlock.New(b.fleet.Clients(), opts...) }
		for _, n := range b.fleet.Nodes() {
			n.Delay(15 * time.Millisecond) // as on a slow machine: workers rest for longer, and no time would pass without
		}
		ctx, interrupt := context.WithCancel(t.Context())
		go func() {
			meanwhile(b.fleet)
			interrupt()
		}()
		var out strings.Builder
		status := b.play(ctx, app{stdout: &out, stderr: &out}, func() {})
		text = fmt.Sprint(&out, "exit ", status)
		<-ctx.Done()
	})
	return text
}

// TestDemoShowsAll: a node that comes back empty, a quarantine that ends, an outage, a hold that
// is renewed, and one that an operator deletes.
func TestDemoShowsAll(t *testing.T) {
	d := demoCmd{Duration: 15 * time.Second, Seed: new(uint64(1)), Workers: 2, TTL: 2 * time.Second}
	wantAll(t, simulate(t, d, func(*redlocktest.Fleet) { time.Sleep(13 * time.Second) }),
		`node \d: restart empty$`, `node \d: votes again, \S+s after the restart`,
		`quorum lost: 2 of 5 nodes vote, 3 needed$`, `quorum back: [34] of 5 nodes vote$`, `  renewed [1-9]\d*  lost [1-9]`,
		`operator: ForceUnlock of "backup", which w\d+ holds$`, `lock lost: w\d+, "backup", token \d+, told \S+ after ForceUnlock$`,
		`^verdict  no lock had`, `Lockers, 12\S+s of 15s$`, `^  tokens        rising `, `^  renewed holds [1-9]`,
		`^  losses        [1-9] +[1-9]\d* told`, `^  quarantines   [1-9] .*; [1-9] voted again$`, `keys left     0 +on all 5`, `^exit 0$`)
}

// usersNodes make a simulated demo take its nodes for the user's.
var usersNodes = make(nodeList, nodes)

// TestDemoWaitsOutTheQuarantine: new nodes of the user grant no lock before their quarantine is over,
// however long that is, and the run has its whole duration afterwards.
func TestDemoWaitsOutTheQuarantine(t *testing.T) {
	d := demoCmd{Duration: time.Second, Nodes: usersNodes, Workers: 2, TTL: 2 * time.Second, MaxTTL: 30 * time.Second}
	text := simulate(t, d, func(fleet *redlocktest.Fleet) {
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
	wantAll(t, text, `\Aredlock: waiting about (29|30)s for nodes in quarantine`, `^verdict  no lock had`, `^exit 0$`)
	if n := strings.Count(text, "in quarantine"); n != 1 {
		t.Errorf("the quarantine is told %d times:\n%s", n, text)
	}
}

// TestDemoIsInterruptedInTheQuarantine: Ctrl-C ends the wait, and there is no verdict on a run that never began.
func TestDemoIsInterruptedInTheQuarantine(t *testing.T) {
	d := demoCmd{Duration: time.Second, Nodes: usersNodes, Workers: 2, TTL: 2 * time.Second}
	wantAll(t, simulate(t, d, func(*redlocktest.Fleet) { time.Sleep(3 * time.Second) }), `locks there\.\nredlock: interrupted\nexit 3\z`)
}

// TestDemoGivesUpOnNodesThatKeepEvicting: each eviction restarts the quarantine, so waiting does not help.
func TestDemoGivesUpOnNodesThatKeepEvicting(t *testing.T) {
	d := demoCmd{Duration: time.Second, Nodes: usersNodes, Workers: 2, TTL: 2 * time.Second}
	text := simulate(t, d, func(fleet *redlocktest.Fleet) {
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
	wantAll(t, text, `^redlock: gave up waiting, since the quarantine has begun again: .*evicts keys.*noeviction`, `^exit 3$`)
}

// TestDemoFails: on nodes that forget locks it ends with 1.
func TestDemoFails(t *testing.T) {
	d := demoCmd{Duration: time.Minute, Nodes: usersNodes, Workers: 2, TTL: 2 * time.Second}
	wantAll(t, simulate(t, d, func(fleet *redlocktest.Fleet) {
		time.Sleep(usualMaxTTL + time.Second) // The nodes are new.
		for range 10 {
			time.Sleep(200 * time.Millisecond)
			for _, n := range fleet.Nodes() {
				n.Client().Del(context.Background(), prefix+longName)
			}
		}
	}), `OVERLAP: w\d+ and w\d+ held "backup" at once`, `^exit 1$`)
}

// TestPlanKeepsItsRules plays the plans of many seeds, each its own and the same
// every time. A majority votes but in
// outages, in which a majority exactly does not; no node has two faults at a time, or
// any in quarantine; more than a minority is never empty; all is healed at the end; a
// run that is long enough shows an outage, and a whole quarantine.
func TestPlanKeepsItsRules(t *testing.T) {
	for _, d := range []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 8 * time.Second, 15 * time.Second, time.Minute} {
		for _, ttl := range []time.Duration{100 * time.Millisecond, 2 * time.Second, 30 * time.Second} {
			used := map[fault.Kind]int{}
			for seed := range uint64(100) {
				faults := plan(seed, d, ttl)
				if !reflect.DeepEqual(faults, plan(seed, d, ttl)) || reflect.DeepEqual(faults, plan(seed+1, d, ttl)) {
					t.Fatalf("seed %d gives two plans, or that of the next: %v", seed, faults)
				}
				for _, f := range faults {
					used[f.Kind]++
				}
				if why := breaks(faults, d, ttl); why != "" {
					t.Fatalf("seed %d, %s, TTL %s: %s in\n%v", seed, d, ttl, why, faults)
				}
			}
			for _, s := range tales {
				if used[s.kind] == 0 {
					t.Errorf("%s, TTL %s: no seed of 100 has a %s", d, ttl, s.kind)
				}
			}
		}
	}
}

// breaks says which rule a plan breaks.
func breaks(faults []fault.Fault, d, ttl time.Duration) string {
	end := func(f fault.Fault) time.Duration { return f.At + f.For + when(f.Kind == fault.KillEmpty, ttl, 0) } // of its quarantine too
	outages, over, whole := 0, time.Duration(0), false
	slices.SortFunc(faults, func(a, b fault.Fault) int { return cmp.Compare(a.At, b.At) })
	for _, f := range faults {
		var same, mute, empty int // when it begins: faults of its node, nodes that do not vote, and that have forgotten
		for _, g := range faults {
			if g.At <= f.At && f.At < end(g) {
				same += when(g.Nodes[0] == f.Nodes[0], 1, 0)
				mute += when(g.Kind != fault.Slow, 1, 0)
				empty += when(g.Kind == fault.KillEmpty, 1, 0)
			}
		}
		switch {
		case f.For <= 0 || f.At < min(d, 10*time.Second)/20 || f.At+f.For > d:
			return "a fault out of time"
		case same > 1 || empty > 1 || mute > quorum.Majority(nodes):
			return fmt.Sprintf("at %v: %d faults of one node, %d nodes empty, %d down", f.At, same, empty, mute)
		case mute == quorum.Majority(nodes) && f.Kind != fault.Slow && f.At >= over:
			outages, over = outages+1, f.At+min(d, 10*time.Second)/4
		}
		whole = whole || f.Kind == fault.KillEmpty && end(f) <= d
	}
	switch {
	case outages != max(1, int((d+2*time.Second)/(10*time.Second))):
		return fmt.Sprint(outages, " outages")
	case d >= 8*time.Second && ttl <= 2*time.Second && !whole:
		return "no whole quarantine"
	}
	return ""
}
