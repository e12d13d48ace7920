package main

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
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
	r := fault.NewDice(seed, 0)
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

const quarantined = "quarantined"

// nodeState is one line about a node of a demo.
type nodeState struct {
	addr  string
	state string
	style style // red if it cannot answer
	since time.Duration
	// Of a node in quarantine:
	until    time.Duration // when it is over
	admitted bool          // it has begun, so that this is known
}

// voting is the number of nodes that can vote, as far as is known.
func (b *board) voting() (up int) {
	for _, n := range b.nodes {
		up += when(n.style != red && n.state != quarantined, 1, 0)
	}
	return up
}

// becomes gives node i a state and says why, and when a majority is lost or back with that.
func (b *board) becomes(i int, state string, s style, why span) {
	b.nodes[i] = nodeState{addr: b.nodes[i].addr, state: state, style: s, since: b.now(), until: b.now() + b.TTL}
	b.tell(why.style, "node %d: %s", i+1, why.text)
	up, need := b.voting(), quorum.Majority(len(b.nodes))
	switch {
	case up < need && !b.outage:
		b.tell(red, "quorum lost: %d of %d nodes vote, %d needed", up, len(b.nodes), need)
	case up >= need && b.outage:
		b.tell(green, "quorum back: %d of %d nodes vote", up, len(b.nodes))
	}
	b.outage = up < need
}

// inject has the chaos suite do the faults to the fleet until ctx ends, and heal what is broken then.
func (b *board) inject(ctx context.Context) {
	log := history.NewLogAt(b.start, func(history.Record) {})
	nemesis.Run(ctx, staged{&procs.Nodes{Fleet: b.fleet}, b}, plan(b.seed, b.Duration, b.TTL), log)
}

// staged has the board tell what is done to the nodes.
type staged struct {
	nemesis.Target
	board *board
}

func (s staged) Begin(ctx context.Context, f fault.Fault, node int) error {
	return s.board.struck(node-1, f.Kind, false, s.Target.Begin(ctx, f, node))
}

func (s staged) End(ctx context.Context, f fault.Fault, node int) error {
	return s.board.struck(node-1, f.Kind, true, s.Target.End(ctx, f, node))
}

// struck notes that a fault began or was healed, unless there is an error, which it returns.
func (b *board) struck(node int, kind fault.Kind, healed bool, err error) error {
	defer b.lock()()
	i := slices.IndexFunc(tales[:], func(t tale) bool { return t.kind == kind })
	switch t := tales[i]; {
	case err != nil:
		b.tell(red, "node %d: cannot %s: %v", node+1, when(healed, t.end, t.begin), err)
	case !healed:
		b.faults[i]++
		b.becomes(node, t.state, t.style, t.style.of("%s", t.begin))
	case kind == fault.KillEmpty:
		b.emptied++
		b.becomes(node, quarantined, yellow, yellow.of("%s", t.end))
	default:
		b.becomes(node, "up", green, green.of("%s", t.end))
	}
	return err
}

// heard is told what the Lockers notice of the nodes. What both of them do is told once.
func (b *board) heard(_ context.Context, e redlock.Event) {
	defer b.lock()()
	if !b.embedded {
		b.tellQuarantine(e)
		return
	}
	i := slices.IndexFunc(b.nodes, func(n nodeState) bool { return n.addr == e.Node && n.state == quarantined })
	switch {
	case i < 0:
	case e.Kind == redlock.NodeUp && !b.nodes[i].admitted: // whoever finds it first has it begin
		b.nodes[i].until, b.nodes[i].admitted = b.now()+b.TTL, true
	case e.Kind == redlock.NodeSettled:
		b.settled++
		why := green.of("votes again, %s after the restart", short(b.now()-b.nodes[i].since))
		b.becomes(i, "up", green, when(e.Err == nil, why, yellow.of("%s: %v", why.text, e.Err)))
	}
}

// tellQuarantine says once of each of the user's nodes that it is in quarantine during the run.
// It is called with the lock held.
func (b *board) tellQuarantine(e redlock.Event) {
	if e.Kind != redlock.NodeQuarantined {
		return
	}
	text := e.Node + " is in quarantine: it may have forgotten locks, and votes by itself afterwards"
	if !b.told[text] {
		b.told[text] = true
		b.tell(yellow, "%s", text)
	}
}

// probe looks once a second how nodes that are not ours are doing.
func (b *board) probe(ctx context.Context, l *redlock.Locker) {
	for ; ctx.Err() == nil; workload.Idle(ctx, time.Second) {
		state, _ := l.Inspect(ctx, names[0])
		b.mu.Lock()
		for i, n := range state.Nodes {
			if n.Err == nil && b.nodes[i].style != green {
				b.becomes(i, "up", green, green.of("up"))
			} else if n.Err != nil && b.nodes[i].style != red {
				b.becomes(i, "failing", red, red.of("failing: %v", ofNode(n.Err)))
			}
		}
		b.mu.Unlock()
	}
}
