package main

import (
	"math/rand/v2"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// tale is how a fault is told.
type tale struct {
	kind       fault.Kind
	begin, end string // what is done to the node, and what heals it
	state      string // what it is in meanwhile
	style      style  // red if it cannot vote then
}

// tales are those of the faults of a demo.
var tales = [...]tale{
	{fault.KillEmpty, "kill", "restart empty", "killed", red},
	{fault.Pause, "pause", "resume", "paused", red},
	{fault.Slow, "slow down", "speed up", "slow +50ms", yellow},
	{fault.Cut, "cut off", "reconnect", "cut off", red},
}

// turn is a fault of an act. Its time and length are parts of the act's, a fiftieth
// later or shorter as the seed has it.
type turn struct {
	at, length float64
	who        int // in the cast
	kinds      []fault.Kind
}

var (
	kills = []fault.Kind{fault.KillEmpty}
	mutes = []fault.Kind{fault.Pause, fault.Cut}
	light = []fault.Kind{fault.Pause, fault.Slow, fault.Cut, fault.Slow}
)

// act is what happens in ten seconds, or in all of a shorter run: a node is emptied,
// and others are hit while it is in quarantine, as far as a majority votes; then a
// majority is down at once. Only the first of the cast is ever emptied: if a majority
// were, nobody could lock for a TTL.
//
// The generator of the chaos suite would prove more, and may show neither a quarantine
// nor an outage in a quarter of a minute.
var act = []turn{
	{.07, .09, 0, kills},
	{.20, .09, 1, light},
	{.34, .08, 1, light},
	{.50, .08, 2, light},
	{outage, .12, 0, kills}, {outage, .12, 3, mutes}, {outage, .12, 4, mutes},
	{.85, .07, 1, light},
}

const (
	outage   = .6
	noticing = 1200 * time.Millisecond // until the Lockers have found out that a node is back
)

// plan is the faults of a run. The same arguments give the same. All is healed before
// the end, and may be in quarantine still.
func plan(seed uint64, d, ttl time.Duration) (faults []fault.Fault) {
	r := rand.New(rand.NewPCG(seed, 0))
	length := min(d, 10*time.Second)
	part := func(x float64) time.Duration {
		return time.Duration(x * float64(length)).Truncate(time.Millisecond)
	}
	var cast []int
	var votes time.Duration // when the node that was emptied last does again
	for begin := time.Duration(0); begin < d; begin += length {
		if votes <= begin+part(act[0].at) {
			cast = r.Perm(nodes)
		}
		for _, s := range act {
			f := fault.Fault{
				At: begin + part(s.at+r.Float64()/50), For: part(s.length - r.Float64()/50),
				Kind: s.kinds[r.IntN(len(s.kinds))], Nodes: []int{cast[s.who] + 1},
			}
			if f.At+f.For > d-length/10 || s.who == 0 && f.At < votes {
				continue // the run ends, or it is silent already
			}
			if f.Kind == fault.KillEmpty {
				again, next := f.At+f.For+ttl+noticing, begin+part(outage)
				if f.At < next && again > next {
					f.Kind = fault.Pause // or it could not take part in the outage
				} else {
					votes = again
				}
			}
			if f.Kind == fault.Slow {
				f.By = 25 * time.Millisecond // in each direction
			}
			faults = append(faults, f)
		}
	}
	return faults
}
