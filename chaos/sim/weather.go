package sim

import (
	"math"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// mix makes one number of several, each bit of which depends on all of theirs.
func mix(words ...uint64) uint64 {
	h := uint64(0x9e3779b97f4a7c15)
	for _, w := range words {
		h = (h ^ w) * 0xbf58476d1ce4e5b9
		h = (h ^ h>>30) * 0x94d049bb133111eb
		h ^= h >> 31
	}
	return h
}

// fraction is their mix as a number in [0, 1).
func fraction(words ...uint64) float64 { return float64(mix(words...)>>11) / (1 << 53) }

// weather is how a link behaves all along, apart from the faults of the plan.
type weather struct {
	base    float64 // ns, one way, on average
	jitter  float64 // share of base that varies from trip to trip
	loss    float64 // share of requests, and of replies, that are lost or much too late
	doubles float64 // share of requests that arrive twice
	rto     int64   // ns until TCP sends again
	span    float64 // ns: the longest that a stray packet is under way
	outages []outage
}

// outage is when a link is cut, though others to the same master are not.
type outage struct {
	from, until int64
	kind        fault.Kind
}

// forecast draws the weather of a link from the plan. A link may have an outage
// of its own, and one that its process has on most of its links.
func forecast(p fault.Plan, process int, id uint64) weather {
	link := func(what uint64) float64 { return fraction(p.Seed, id, what, 3) }
	client := func(what uint64) float64 { return fraction(p.Seed, uint64(process), what, 8) }
	ttl := float64(min(p.TTL, 500*time.Millisecond)) // a network is not slower where TTLs are long
	w := weather{
		base: ttl * (0.0005 + 0.004*link(1)*fraction(p.Seed, 1, 4)), rto: int64(ttl * (0.2 + 0.4*fraction(p.Seed, 4, 4))), span: 2 * ttl,
	}
	// The transport takes much jitter for a busy server, and then seldom has several batches in flight.
	w.jitter = []float64{0.5, 0.1}[mix(p.Seed, 5, 4)%2]
	if p.Work == fault.DeadlinesWork {
		w.base = ttl * 0.0045 // All links are as slow as any can be, so that several calls give up within a round trip.
	}
	if process == 0 || fair(p) {
		return w
	}
	w.loss, w.doubles = strays(p)
	if link(2) < 0.2 && !orderly(p) {
		w.outages = append(w.outages, drawOutage(p, link))
	}
	if client(2) < 0.2 && link(7) < 0.75 && !orderly(p) {
		w.outages = append(w.outages, drawOutage(p, client))
	}
	return w
}

// strays is how much is lost, and how much arrives twice, in all of a plan.
func strays(p fault.Plan) (loss, doubles float64) {
	losses := []float64{0, 0, 0.003, 0.02}
	doublings := []float64{0, 0.01}
	loss = losses[int(fraction(p.Seed, 2, 4)*4)]
	doubles = doublings[int(fraction(p.Seed, 3, 4)*2)]
	return loss, doubles
}

func drawOutage(p fault.Plan, draw func(what uint64) float64) outage {
	o := outage{from: int64(draw(3) * float64(p.Duration)), kind: fault.Cut}
	length := int64((0.1 + 2*draw(4)) * float64(p.TTL))
	o.until = o.from + length
	if draw(5) >= 0.7 {
		o.kind = fault.CutOut
	} else if draw(6) >= 0.7 {
		o.kind = fault.CutIn
	}
	return o
}

func (w *weather) cuts(now int64) (c cuts) {
	for _, o := range w.outages {
		if now >= o.from && now < o.until {
			c.count(o.kind, 1)
		}
	}
	return c
}

// there is how long a request takes, or that it never arrives. One that was
// lost and sent again takes long.
func (w *weather) there(draw uint64) (ns int64, lost bool) {
	ns = w.trip(fraction(draw, 1))
	if fraction(draw, 2) >= w.loss {
		return ns, false
	}
	if fraction(draw, 3) < 0.3 {
		return ns, true
	}
	return ns + w.rto + int64(fraction(draw, 4)*w.span), false
}

func (w *weather) back(draw uint64) int64 { return w.trip(fraction(draw, 5)) }
func (w *weather) loses(draw uint64) bool { return fraction(draw, 6) < w.loss }

// twice says whether a request arrives again, and how much later.
func (w *weather) twice(draw uint64) (after int64, again bool) {
	return int64(fraction(draw, 7) * w.span), fraction(draw, 8) < w.doubles
}

// trip is a latency with a long tail.
func (w *weather) trip(luck float64) int64 {
	return int64(w.base * (1 - w.jitter - w.jitter*math.Log(1-luck)))
}

// writeTime is how long a batch takes to get into its socket. Most take no time. One in eight takes up to half a trip,
// as with a slow hook or a goroutine that has to wait for a processor.
func (w *weather) writeTime(draw uint64) int64 {
	if mix(draw, 9)%8 > 0 {
		return 0
	}
	return int64(fraction(draw, 10) * w.base / 2)
}

// fair says whether there is no weather but latency: what is in the way of clients is
// in the plan then, and in its history. So it is with a blackout, with maintenance, and where the plan asks for it.
func fair(p fault.Plan) bool {
	loss, doubles := strays(p)
	black := len(p.Faults) == 1 && p.Faults[0].Kind.Forgets() && len(p.Faults[0].Nodes) > p.Nodes/2
	return p.Calm || p.ClaimsRoutine() || steady(p) || black || orderly(p) && loss+doubles == 0
}

// steady says whether a majority of the nodes is never harmed, nor a client's way to any.
func steady(p fault.Plan) bool {
	var hit []int
	for _, f := range p.Faults {
		if aimless(f) {
			return false
		}
		hit = append(hit, f.Nodes...)
	}
	return p.Nodes-len(slices.Compact(fault.Sorted(hit))) > p.Nodes/2
}

// aimless says whether a fault does not keep to the nodes that it names, for all clients alike.
func aimless(f fault.Fault) bool { return f.On != nil || f.Kind.OfClient() && f.Nodes != nil }

// told says whether a node that forgot can always be told the tokens of enough others.
func told(p fault.Plan) bool {
	return orderly(p) || !slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.Kind.Forgets() })
}

// orderly says whether nodes forget one at a time, and all others can be asked
// for their tokens when the quarantine of that one ends.
func orderly(p fault.Plan) bool {
	var from, until time.Duration // that time
	var silent time.Duration      // when the last fault of another kind ends
	for _, f := range p.Faults {
		switch {
		case aimless(f), f.Kind == fault.SetMaxTTL, f.Kind == fault.Jump, f.Kind == fault.Failover, len(p.TTLs) > 0:
			return false
		case f.Kind.OfClient():
		case f.Kind.Forgets():
			if from = f.At + p.MaxTTL*9/10; len(f.Nodes) > 1 || f.At < until || silent > from {
				return false
			}
			until = f.At + f.For + p.MaxTTL + p.TTL/2
		case f.At < until && f.At+f.For > from:
			return false
		default:
			silent = max(silent, f.At+f.For)
		}
	}
	return true
}
