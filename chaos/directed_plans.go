package chaos

import (
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/stage"
)

// directedPlan creates a situation that exposes common mistakes in a lock, and that a random plan rarely creates. One
// client acquires a lock at the start and calls Unlock after Plan.Hold, while the others keep trying to acquire it.
type directedPlan struct {
	// situation and advice explain a failure of the plan to the author of the lock.
	situation, advice string
	// needs lists the kinds of faults without which the plan would test nothing.
	needs []fault.Kind
	// complete sets the hold, the duration and the faults of the plan.
	complete func(p fault.Plan) fault.Plan
}

var directedPlans = []directedPlan{
	{
		situation: "the holder calls Unlock after more than a TTL",
		advice: "Check that a key is deleted only if it has the caller's unique value, that the validity counts from " +
			"before the request, and that the lock is renewed for as long as it is reported as held",
		complete: lateUnlockPlan,
	},
	{
		situation: "requests are slow, and the holder calls Unlock just before its key expires",
		advice:    "Check that the acquisition and the release are each a single command or script",
		needs:     []fault.Kind{fault.Slow},
		complete:  slowUnlockPlan,
	},
	{
		situation: "different nodes are unreachable for the holder and for later calls",
		advice:    "Check that the quorum is more than half of all nodes, and that an error does not count as a vote",
		needs:     []fault.Kind{fault.Cut},
		complete:  shiftingPartitionPlan,
	},
	{
		situation: "the holder cannot reach a quorum for more than a TTL",
		advice:    "Check that the holder stops relying on the lock one TTL after the last renewal that a quorum confirmed",
		needs:     []fault.Kind{fault.Cut},
		complete:  failedRenewalPlan,
	},
	{
		situation: "the holder's release is lost",
		advice:    "Check that the key expires after the TTL, and that neither failed attempts nor renewals after Unlock extend it",
		needs:     []fault.Kind{fault.Cut},
		complete:  lostReleasePlan,
	},
	{
		situation: "a client is partitioned after the first command of an acquisition",
		advice:    "Check that one command or script sets both the key and its TTL",
		needs:     []fault.Kind{fault.Cut, fault.CutOut},
		complete:  interruptedAcquisitionPlan,
	},
	{
		situation: "the nodes become reachable one at a time",
		advice:    "Check that an attempt without a quorum releases the keys that it has set",
		needs:     []fault.Kind{fault.Cut},
		complete:  staggeredRecoveryPlan,
	},
}

// directedPlanBase returns the settings that all directed plans have in common.
func directedPlanBase(seed uint64, cfg Config) fault.Plan {
	p := RealTime(Nodes, seed, cfg.TTL, cfg).WithWork("")
	p.Names = 1
	p.Patience = cfg.TTL / 3
	return p
}

// crowdSize is the number of clients in the plans whose opportunity for a double grant lasts only about a round trip.
// The other plans have fewer clients, because each call to an unreachable node occupies one of the subject's connections.
const crowdSize = 24

// lateUnlockPlan unlocks an expired lock while the next holder has it. The acquisition is slow, so a holder that counts
// its validity from the reply outlasts its key.
func lateUnlockPlan(p fault.Plan) fault.Plan {
	p.Clients = crowdSize
	p.Hold = percent(p, 110)
	p.Duration = percent(p, 140)
	return fault.With(p, slow(p, p.TTL/30, 0, 20))
}

// slowUnlockPlan lets the key expire between the first and the second command of a release. The delay is short enough
// for a lock whose requests time out after a twentieth of the TTL.
func slowUnlockPlan(p fault.Plan) fault.Plan {
	delay := p.TTL / 50
	p.Clients = crowdSize
	p.Hold = p.TTL - delay*3/2
	p.Duration = percent(p, 125)
	// After this rest, no call times out while the key expires. Such a call could give up a lock that it has won.
	p.Rest = percent(p, 35)
	// The first fault makes the subject open enough connections, which would take too long during the second. The
	// second ends once the last command of the release is on its way, so that later attempts overtake that command.
	return fault.With(p, slow(p, delay, 90, 97), slow(p, delay, 101, 107))
}

// shiftingPartitionPlan grants the lock on as few nodes as possible. The other clients can first reach all nodes, and
// then only the nodes on which the lock is free.
func shiftingPartitionPlan(p fault.Plan) fault.Plan {
	nodes := fault.NewDice(p.Seed, 0).Order(p.Nodes)
	free, locked := nodes[:p.Nodes/2], nodes[p.Nodes/2:]
	p.Hold = percent(p, 70)
	p.Duration = percent(p, 90)
	return fault.With(p, cut(p, free, 0, 20), cut(p, locked, 45, 70))
}

// failedRenewalPlan partitions a majority until the holder's keys there have expired.
func failedRenewalPlan(p fault.Plan) fault.Plan {
	majority := fault.NewDice(p.Seed, 0).Order(p.Nodes)[:p.Nodes/2+1]
	p.Hold = percent(p, 135)
	p.Duration = percent(p, 145)
	return fault.With(p, cut(p, majority, 20, 120))
}

// lostReleasePlan partitions all nodes until Unlock has timed out. The recovery phase has to wait for the key to expire.
func lostReleasePlan(p fault.Plan) fault.Plan {
	p.Hold = percent(p, 20)
	p.Duration = percent(p, 70)
	return fault.With(p, cut(p, firstNodes(p.Nodes), 20, 70))
}

// interruptedAcquisitionPlan lets the nodes execute the holder's first command, but drops the reply and any rollback.
func interruptedAcquisitionPlan(p fault.Plan) fault.Plan {
	all := firstNodes(p.Nodes)
	p.Hold = percent(p, 20)
	p.Duration = percent(p, 45)
	rollbackLost := stage.HolderStart(p.TTL) + percent(p, 2)
	return fault.With(p,
		fault.Fault{Kind: fault.CutOut, Nodes: all, For: p.Duration},
		fault.Fault{Kind: fault.Cut, Nodes: all, At: rollbackLost, For: p.Duration - rollbackLost})
}

// staggeredRecoveryPlan spreads the first attempts on the nodes over one TTL. Without a rollback, the keys then expire
// at different times, and each is set again by an attempt that fails on the other nodes.
func staggeredRecoveryPlan(p fault.Plan) fault.Plan {
	p.Clients = 8
	p.Hold = percent(p, 20)
	p.Duration = p.TTL
	for i, node := range fault.NewDice(p.Seed, 0).Order(p.Nodes)[1:] {
		turn := stage.HolderStart(p.TTL) + p.TTL*time.Duration(i+1)/time.Duration(p.Nodes)
		p = fault.With(p, fault.Fault{Kind: fault.Cut, Nodes: []int{node}, For: turn})
	}
	return p
}

// cut returns a partition of the nodes. Its start and end are percentages of the TTL.
func cut(p fault.Plan, nodes []int, from, to int) fault.Fault {
	return fault.Fault{Kind: fault.Cut, Nodes: fault.Sorted(nodes), At: percent(p, from), For: percent(p, to-from)}
}

// slow returns a delay of all nodes. Its start and end are percentages of the TTL.
func slow(p fault.Plan, delay time.Duration, from, to int) fault.Fault {
	return fault.Fault{Kind: fault.Slow, Nodes: firstNodes(p.Nodes), At: percent(p, from), For: percent(p, to-from), By: delay}
}

// percent returns a percentage of the plan's TTL.
func percent(p fault.Plan, n int) time.Duration { return p.TTL * time.Duration(n) / 100 }

// firstNodes returns the numbers from 1 to count.
func firstNodes(count int) (nodes []int) {
	for node := 1; node <= count; node++ {
		nodes = append(nodes, node)
	}
	return nodes
}
