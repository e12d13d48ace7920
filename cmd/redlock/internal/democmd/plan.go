package democmd

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// faultTemplate describes one fault in the cycle, the sequence of faults that a run repeats. The actual fault
// starts a little later and is a little shorter, each by a random amount of up to 2 % of the cycle.
type faultTemplate struct {
	// startFraction is when the fault begins, as a fraction of the cycle's length.
	startFraction float64
	// lengthFraction is how long the fault lasts, as a fraction of the cycle's length.
	lengthFraction float64
	// shuffledNodeIndex selects the node that suffers the fault. It is an index into a shuffled list of the nodes.
	shuffledNodeIndex int
	// kinds lists the possible kinds of the fault. One of them is picked at random.
	kinds []fault.Kind
}

var (
	// dataLosingFaultKinds are the faults that restart a node without its data.
	dataLosingFaultKinds = []fault.Kind{fault.KillEmpty}
	// noReplyFaultKinds are the faults that keep a node from answering, without loss of data.
	noReplyFaultKinds = []fault.Kind{fault.Pause, fault.Cut}
	// dataPreservingFaultKinds are faults that lose no data. Slow is listed twice, so that it is picked half of the
	// time.
	dataPreservingFaultKinds = []fault.Kind{fault.Pause, fault.Slow, fault.Cut, fault.Slow}
)

const (
	// maxCycleLength is how long one cycle of faults lasts, unless the whole run is shorter.
	maxCycleLength = 10 * time.Second
	// outageStartFraction is when a majority of the nodes goes down, as a fraction of the cycle's length.
	outageStartFraction = .6
	// reconnectDelay is how long the Lockers need to notice that a node is back.
	reconnectDelay = 1200 * time.Millisecond
)

// faultCycle lists the faults that are repeated throughout the run. First one node loses its data, and is barred from
// voting for a while (quarantine). Meanwhile other nodes fail one at a time, so that a majority still votes. Then
// a majority is down at once.
//
// Only victim 0 ever loses its data. If a majority lost its data, nobody could lock for a whole TTL.
//
// The random plans of the chaos suite would prove more, but might show neither a quarantine nor an
// outage within the 15 seconds of a demo.
var faultCycle = []faultTemplate{
	{startFraction: .07, lengthFraction: .09, shuffledNodeIndex: 0, kinds: dataLosingFaultKinds},
	{startFraction: .20, lengthFraction: .09, shuffledNodeIndex: 1, kinds: dataPreservingFaultKinds},
	{startFraction: .34, lengthFraction: .08, shuffledNodeIndex: 1, kinds: dataPreservingFaultKinds},
	{startFraction: .50, lengthFraction: .08, shuffledNodeIndex: 2, kinds: dataPreservingFaultKinds},
	{startFraction: outageStartFraction, lengthFraction: .12, shuffledNodeIndex: 0, kinds: dataLosingFaultKinds},
	{startFraction: outageStartFraction, lengthFraction: .12, shuffledNodeIndex: 3, kinds: noReplyFaultKinds},
	{startFraction: outageStartFraction, lengthFraction: .12, shuffledNodeIndex: 4, kinds: noReplyFaultKinds},
	{startFraction: .85, lengthFraction: .07, shuffledNodeIndex: 1, kinds: dataPreservingFaultKinds},
}

// planFaults returns the faults of a run. The same arguments always give the same plan. Every fault ends
// before the run does, although a node may still be in quarantine then.
func planFaults(seed uint64, duration, ttl time.Duration) []fault.Fault {
	random := fault.NewDice(seed, 0)
	cycleLength := min(duration, maxCycleLength)
	scale := func(fraction float64) time.Duration {
		return time.Duration(fraction * float64(cycleLength)).Truncate(time.Millisecond)
	}
	var faults []fault.Fault
	var victims []int
	// quarantineEnd is when the node that last lost its data votes again.
	var quarantineEnd time.Duration
	for cycleStart := time.Duration(0); cycleStart < duration; cycleStart += cycleLength {
		if quarantineEnd <= cycleStart+scale(faultCycle[0].startFraction) {
			victims = random.Perm(embeddedNodeCount)
		}
		for _, template := range faultCycle {
			f := fault.Fault{
				At:    cycleStart + scale(template.startFraction+random.Float64()/50),
				For:   scale(template.lengthFraction - random.Float64()/50),
				Kind:  template.kinds[random.IntN(len(template.kinds))],
				Nodes: []int{victims[template.shuffledNodeIndex] + 1},
			}
			tooLate := f.At+f.For > duration-cycleLength/10
			victimInQuarantine := template.shuffledNodeIndex == 0 && f.At < quarantineEnd
			if tooLate || victimInQuarantine {
				continue
			}
			if f.Kind == fault.KillEmpty {
				votesAgainAt := f.At + f.For + ttl + reconnectDelay
				outageAt := cycleStart + scale(outageStartFraction)
				if f.At < outageAt && votesAgainAt > outageAt {
					// A killed node would still be in quarantine when the planned outage has to take it down
					// again. So the node is only paused.
					f.Kind = fault.Pause
				} else {
					quarantineEnd = votesAgainAt
				}
			}
			if f.Kind == fault.Slow {
				f.By = 25 * time.Millisecond // The delay applies in each direction.
			}
			faults = append(faults, f)
		}
	}
	return faults
}
