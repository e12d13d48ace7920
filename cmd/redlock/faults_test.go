package main

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/quorum"
)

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
	type span struct{ from, to time.Duration }
	var mute, empty []span // who does not vote, and who has forgotten
	var last [nodes + 1]time.Duration
	whole := false
	slices.SortFunc(faults, func(a, b fault.Fault) int { return cmp.Compare(a.At, b.At) })
	for _, f := range faults {
		n, end := f.Nodes[0], f.At+f.For
		switch {
		case f.For <= 0 || f.At < min(d, 10*time.Second)/20 || end > d:
			return "a fault out of time"
		case f.At < last[n]:
			return "a fault on another, or in a quarantine"
		}
		last[n] = end
		if f.Kind == fault.KillEmpty {
			last[n] = end + ttl
			empty = append(empty, span{end, last[n]})
			whole = whole || last[n] <= d
		}
		if f.Kind != fault.Slow {
			mute = append(mute, span{f.At, last[n]})
		}
	}
	at := func(list []span, t time.Duration) (n int) {
		for _, s := range list {
			n += when(s.from <= t && t < s.to, 1, 0)
		}
		return n
	}
	outages, over := 0, time.Duration(0)
	for _, s := range mute {
		n := at(mute, s.from)
		if n == quorum.Majority(nodes) && s.from >= over {
			outages, over = outages+1, s.from+min(d, 10*time.Second)/4
		}
		if n > quorum.Majority(nodes) {
			return "more than a majority down"
		}
		if at(empty, s.from) > 1 {
			return "two in quarantine"
		}
	}
	switch {
	case outages != max(1, int((d+2*time.Second)/(10*time.Second))):
		return fmt.Sprint(outages, " outages")
	case d >= 8*time.Second && ttl <= 2*time.Second && !whole:
		return "no whole quarantine"
	}
	return ""
}
