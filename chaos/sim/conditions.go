package sim

import (
	"math"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// mix hashes several numbers into one. Each bit of the result depends on all bits of the input.
func mix(words ...uint64) uint64 {
	h := uint64(0x9e3779b97f4a7c15)
	for _, w := range words {
		h = (h ^ w) * 0xbf58476d1ce4e5b9
		h = (h ^ h>>30) * 0x94d049bb133111eb
		h ^= h >> 31
	}
	return h
}

// fraction hashes several numbers into a number in [0, 1).
func fraction(words ...uint64) float64 { return float64(mix(words...)>>11) / (1 << 53) }

// conditions describes the quality of a link throughout a run, apart from the faults of the plan. It is immutable. Its
// methods derive what happens to a packet from the packet's hash, so the order of their calls does not matter.
type conditions struct {
	// meanLatency is the mean one-way latency, in nanoseconds.
	meanLatency float64
	// jitter is the fraction of meanLatency that varies from packet to packet.
	jitter float64
	// lossRate is the fraction of requests, and of replies, that are lost or arrive much too late.
	lossRate float64
	// duplicateRate is the fraction of requests that arrive twice.
	duplicateRate float64
	// rto is the retransmission timeout of TCP, in nanoseconds.
	rto int64
	// maxStrayDelay limits the random extra delay of a retransmitted or duplicated packet, in nanoseconds.
	maxStrayDelay float64
	outages       []outage
}

// outage is a period in which one link is cut, while other links to the same master may work.
type outage struct {
	from, until int64
	kind        fault.Kind
}

// generateConditions derives the conditions of a link from the plan. A link may have an outage of its own, and another
// that it shares with most links of its process.
func generateConditions(p fault.Plan, process int, id uint64) conditions {
	link := func(salt uint64) float64 { return fraction(p.Seed, id, salt, 3) }
	client := func(salt uint64) float64 { return fraction(p.Seed, uint64(process), salt, 8) }
	// Latencies scale with the TTL only up to a limit, because a long TTL does not make a network slower.
	ttl := float64(min(p.TTL, 500*time.Millisecond))
	c := conditions{
		meanLatency:   ttl * (0.0005 + 0.004*link(1)*fraction(p.Seed, 1, 4)),
		rto:           int64(ttl * (0.2 + 0.4*fraction(p.Seed, 4, 4))),
		maxStrayDelay: 2 * ttl,
	}
	// Half of the plans have low jitter. The transport interprets high jitter as a busy server, and then rarely has
	// several batches in flight.
	c.jitter = []float64{0.5, 0.1}[mix(p.Seed, 5, 4)%2]
	if p.Work == fault.DeadlinesWork {
		// All links get the highest latency, so that several calls give up within a round trip.
		c.meanLatency = ttl * 0.0045
	}
	if process == 0 || hasReliableLinks(p) {
		return c
	}
	c.lossRate, c.duplicateRate = errorRates(p)
	if link(2) < 0.2 && !losesDataOneAtATime(p) {
		c.outages = append(c.outages, generateOutage(p, link))
	}
	if client(2) < 0.2 && link(7) < 0.75 && !losesDataOneAtATime(p) {
		c.outages = append(c.outages, generateOutage(p, client))
	}
	return c
}

// errorRates returns the fractions of packets that are lost and that are duplicated. All lossy links of a plan share
// them.
func errorRates(p fault.Plan) (loss, duplicates float64) {
	losses := []float64{0, 0, 0.003, 0.02}
	duplicateRates := []float64{0, 0.01}
	loss = losses[int(fraction(p.Seed, 2, 4)*4)]
	duplicates = duplicateRates[int(fraction(p.Seed, 3, 4)*2)]
	return loss, duplicates
}

func generateOutage(p fault.Plan, hash func(salt uint64) float64) outage {
	o := outage{from: int64(hash(3) * float64(p.Duration)), kind: fault.Cut}
	length := int64((0.1 + 2*hash(4)) * float64(p.TTL))
	o.until = o.from + length
	if hash(5) >= 0.7 {
		o.kind = fault.CutOut
	} else if hash(6) >= 0.7 {
		o.kind = fault.CutIn
	}
	return o
}

func (c *conditions) cuts(now int64) (active cuts) {
	for _, o := range c.outages {
		if now >= o.from && now < o.until {
			active.count(o.kind, 1)
		}
	}
	return active
}

// requestDelay returns how long a request takes to arrive, and whether it is lost permanently. The delay of a request
// that is lost only once includes its retransmission.
func (c *conditions) requestDelay(hash uint64) (ns int64, lost bool) {
	ns = c.latency(fraction(hash, 1))
	if fraction(hash, 2) >= c.lossRate {
		return ns, false
	}
	if fraction(hash, 3) < 0.3 {
		return ns, true
	}
	return ns + c.rto + int64(fraction(hash, 4)*c.maxStrayDelay), false
}

func (c *conditions) replyDelay(hash uint64) int64 { return c.latency(fraction(hash, 5)) }
func (c *conditions) losesReply(hash uint64) bool  { return fraction(hash, 6) < c.lossRate }

// duplicates returns the delay of a packet's duplicate, and whether there is a duplicate.
func (c *conditions) duplicates(hash uint64) (after int64, again bool) {
	return int64(fraction(hash, 7) * c.maxStrayDelay), fraction(hash, 8) < c.duplicateRate
}

// latency returns a quantile of the one-way latency, whose distribution has an exponential tail.
func (c *conditions) latency(quantile float64) int64 {
	return int64(c.meanLatency * (1 - c.jitter - c.jitter*math.Log(1-quantile)))
}

// writeTime is how long a batch takes to get into its socket. Most take no time. One in eight takes up to half a trip,
// as with a slow hook or a goroutine that has to wait for a processor.
func (c *conditions) writeTime(hash uint64) int64 {
	if mix(hash, 9)%8 > 0 {
		return 0
	}
	return int64(fraction(hash, 10) * c.meanLatency / 2)
}

// hasReliableLinks reports whether the links of a plan have only latency, and no losses, duplicates or outages.
// Everything that delays a client is then a fault in the history, so liveness can be checked.
func hasReliableLinks(p fault.Plan) bool {
	loss, duplicates := errorRates(p)
	isBlackout := len(p.Faults) == 1 && p.Faults[0].Kind.Forgets() && len(p.Faults[0].Nodes) > p.Nodes/2
	return p.Calm || p.ClaimsRoutine() || sparesMajority(p) || isBlackout || losesDataOneAtATime(p) && loss+duplicates == 0
}

// sparesMajority reports whether a majority of the nodes has no fault, and no client is partitioned from any node.
func sparesMajority(p fault.Plan) bool {
	var hit []int
	for _, f := range p.Faults {
		if hitsUnevenly(f) {
			return false
		}
		hit = append(hit, f.Nodes...)
	}
	return p.Nodes-len(slices.Compact(fault.Sorted(hit))) > p.Nodes/2
}

// hitsUnevenly reports whether a fault is triggered by a request, or partitions a single client. Such a fault does not
// hit a fixed list of nodes for all clients alike.
func hitsUnevenly(f fault.Fault) bool { return f.On != nil || f.Kind.OfClient() && f.Nodes != nil }

// canRecoverTokens reports whether a node that has lost its data can always read the tokens of enough other nodes.
func canRecoverTokens(p fault.Plan) bool {
	return losesDataOneAtATime(p) || !slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return f.Kind.Forgets() })
}

// losesDataOneAtATime reports whether nodes lose their data one at a time, and all other nodes are reachable for the
// catch-up that follows each loss.
func losesDataOneAtATime(p fault.Plan) bool {
	// The catch-up after the latest loss happens between from and until.
	var from, until time.Duration
	// outageUntil is the latest end of the node faults so far, not counting those that lose data.
	var outageUntil time.Duration
	for _, f := range p.Faults {
		switch {
		case hitsUnevenly(f), f.Kind == fault.SetMaxTTL, f.Kind == fault.Jump, f.Kind == fault.Failover, len(p.TTLs) > 0:
			return false
		case f.Kind.OfClient():
		case f.Kind.Forgets():
			from = f.At + p.MaxTTL*9/10
			if len(f.Nodes) > 1 || f.At < until || outageUntil > from {
				return false
			}
			until = f.At + f.For + p.MaxTTL + p.TTL/2
		case f.At < until && f.At+f.For > from:
			return false
		default:
			outageUntil = max(outageUntil, f.At+f.For)
		}
	}
	return true
}
