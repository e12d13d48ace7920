package chaos

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/fault"
)

// directedPlan creates a situation that exposes common mistakes in a lock, and that a random plan rarely creates.
//
// The times in this file are percentages of the TTL. One client, the holder, acquires a lock at 5 and calls Unlock
// Plan.Hold later. Unless it is renewed, its key expires at 105. From 25 on, the other clients keep calling for the lock.
type directedPlan struct {
	// exposes lists the kinds of findings that these mistakes cause.
	exposes []check.Kind
	// situation and advice explain such a finding to the author of the lock.
	situation, advice string
	// needs lists the kinds of faults without which the plan would test nothing. Its other faults are optional.
	needs []fault.Kind
	// needsTokens is true if the plan tests only fencing tokens.
	needsTokens bool
	// complete sets the hold, the duration and the faults of the plan.
	complete func(p fault.Plan) fault.Plan
}

// directedPlans is ordered so that a mistake usually fails the plan with the matching advice first. The plan for tokens
// needs every node to vote, so it runs second. By then, a node that a random plan restarted has left its quarantine.
var directedPlans = []directedPlan{
	{
		exposes:   []check.Kind{check.DoubleGrant},
		situation: "the holder calls Unlock after more than a TTL",
		advice: "Check that a key is deleted only if it has the caller's unique value, that the validity counts from " +
			"before the request, and that the lock is renewed for as long as it is reported as held. Many calls " +
			"compete in this plan, so also check that the acquisition is atomic, needs more than half of all nodes, and " +
			"fails after an error",
		complete: lateUnlockPlan,
	},
	{
		exposes:   []check.Kind{check.TokenRepeated, check.TokenBack},
		situation: "successive holders reach different majorities",
		advice: "Check that the token is the highest counter of a quorum, and that it is written back to a quorum " +
			"before the lock is granted",
		needs:       []fault.Kind{fault.Cut},
		needsTokens: true,
		complete:    rotatingMajorityPlan,
	},
	{
		exposes:   []check.Kind{check.DoubleGrant},
		situation: "different nodes are unreachable for the holder and for later calls",
		advice:    "Check that the quorum is more than half of all nodes, and that an error does not count as a vote",
		needs:     []fault.Kind{fault.Cut},
		complete:  shiftingPartitionPlan,
	},
	{
		exposes:   []check.Kind{check.DoubleGrant},
		situation: "the holder has time to renew its lock, and then cannot reach a quorum for a TTL",
		advice: "Check that the holder stops relying on the lock one TTL after the last renewal that a quorum confirmed, " +
			"that a renewal counts from its request instead of adding to the previous deadline, and that an error does " +
			"not count as success",
		needs:    []fault.Kind{fault.Cut},
		complete: outageAfterRenewalPlan,
	},
	{
		exposes:   []check.Kind{check.DoubleGrant},
		situation: "the holder cannot reach a quorum for a TTL, and then calls Unlock",
		advice: "Check that Unlock deletes a key only if it has the caller's unique value. If it does, check that the " +
			"holder stops relying on the lock one TTL after the last request that a quorum confirmed",
		needs:    []fault.Kind{fault.Cut},
		complete: failedRenewalPlan,
	},
	{
		exposes:   []check.Kind{check.DoubleGrant},
		situation: "requests are slow, and the holder calls Unlock just before its key expires",
		advice:    "Check that the acquisition and the release are each a single command or script",
		needs:     []fault.Kind{fault.Slow},
		complete:  slowUnlockPlan,
	},
	{
		exposes:   []check.Kind{check.Stuck},
		situation: "the holder's release is lost",
		advice: "Check that the key expires after the TTL, also once it has been renewed, and that neither failed attempts " +
			"nor renewals after Unlock extend it",
		needs:    []fault.Kind{fault.Cut},
		complete: lostReleasePlan,
	},
	{
		exposes:   []check.Kind{check.Stuck},
		situation: "a client is partitioned after the first command of an acquisition",
		advice:    "Check that one command or script sets both the key and its TTL",
		needs:     []fault.Kind{fault.Cut, fault.CutOut},
		complete:  interruptedAcquisitionPlan,
	},
	{
		exposes:   []check.Kind{check.Stuck},
		situation: "the nodes become reachable one at a time",
		advice:    "Check that an attempt without a quorum releases the keys that it has set",
		needs:     []fault.Kind{fault.Cut},
		complete:  staggeredRecoveryPlan,
	},
}

// directedPlanBase returns the settings that the directed plans start from.
func directedPlanBase(seed uint64, cfg Config) fault.Plan {
	p := RealTime(Nodes, seed, cfg.TTL, cfg).WithWork("")
	p.Names = 1
	p.Patience = cfg.TTL / 3
	p.Hold = percent(p, 20)
	p.Duration = cfg.TTL
	return p
}

// crowdSize is the number of clients that it takes for a new call to begin about every 2% of the TTL. Plans with
// partitions have fewer clients, because each call to an unreachable node occupies one of the subject's connections.
const crowdSize = 24

// lateUnlockPlan unlocks an expired lock while the next holder has it. The acquisition is slow, so a holder that counts
// its validity from the reply outlasts its key.
func lateUnlockPlan(p fault.Plan) fault.Plan {
	p.Clients = crowdSize
	p.Hold = percent(p, 110)
	p.Duration = percent(p, 140)
	return fault.With(p, slow(p, p.TTL/30, 0, 20))
}

// shiftingPartitionPlan grants the lock on as few nodes as possible. The other clients can then reach all nodes, and
// finally only the nodes on which the lock is free.
func shiftingPartitionPlan(p fault.Plan) fault.Plan {
	nodes := fault.NewDice(p.Seed, 0).Order(p.Nodes)
	free, locked := nodes[:p.Nodes/2], nodes[p.Nodes/2:]
	p.Hold = percent(p, 92)
	p = withOutage(p, free, 0, 35)
	return withOutage(p, locked, 55, 95)
}

// failedRenewalPlan partitions a majority until the holder's keys there have expired.
func failedRenewalPlan(p fault.Plan) fault.Plan {
	majority := fault.NewDice(p.Seed, 0).Order(p.Nodes)[:p.Nodes/2+1]
	p.Clients = 9
	p.Patience = percent(p, 70) // A call has time to exhaust its client's retries.
	p.Hold = percent(p, 133)
	p.Duration = percent(p, 160)
	return withOutage(p, majority, 20, 120)
}

// outageAfterRenewalPlan is like failedRenewalPlan, but lets the holder renew first, at any interval up to 70. Its keys
// on the majority expire by 180, whereas a deadline to which a TTL was added lasts until about 205 or later. The
// holder calls Unlock only at the end, so a bug in Unlock does not trigger the advice about renewals.
func outageAfterRenewalPlan(p fault.Plan) fault.Plan {
	majority := fault.NewDice(p.Seed, 0).Order(p.Nodes)[:p.Nodes/2+1]
	p.Clients = 9
	p.Hold = percent(p, 200)
	p.Duration = percent(p, 205)
	return withOutage(p, majority, 80, 180)
}

// rotatingMajorityPlan grants the lock on all nodes, then partitions each minority in turn and grants the lock again.
// Unless the token is written back, the highest counter ends up on a single minority, and the next majority issues a
// token that is no higher.
//
// Each call has a turn of its own, because a release that missed a node would block the next majority for a TTL.
func rotatingMajorityPlan(p fault.Plan) fault.Plan {
	const firstTurn, turnLength = 22, 64
	p.Clients = 2
	p.Hold = percent(p, 2)
	p.Patience = percent(p, turnLength) * 7 / 8 // The second client then calls once in each turn.
	minority := (p.Nodes - 1) / 2
	if minority == 0 {
		p.Duration = percent(p, firstTurn)
		return p
	}
	at := firstTurn
	for nodes := range slices.Chunk(fault.NewDice(p.Seed, 0).Order(p.Nodes), minority) {
		p = withOutage(p, nodes, at, at+turnLength-1)
		at += turnLength
	}
	p.Duration = percent(p, at)
	return p
}

// slowUnlockPlan lets the key expire during a release that takes two commands. The holder calls Unlock at 102, so the
// commands arrive at 104 and 108. The delay is short enough for a lock whose requests time out after 5% of the TTL.
func slowUnlockPlan(p fault.Plan) fault.Plan {
	delay := percent(p, 2)
	p.Clients = crowdSize
	p.Hold = percent(p, 97)
	p.Duration = percent(p, 125)
	// After this rest, no call times out while the key expires. Such a call could give up a lock that it has won.
	p.Rest = percent(p, 35)
	// The first fault makes the subject open enough connections, which would take too long during the second. The
	// second ends once the last command of the release is on its way, so that later attempts overtake that command.
	return fault.With(p, slow(p, delay, 90, 97), slow(p, delay, 101, 107))
}

// lostReleasePlan partitions all nodes before the holder calls Unlock. The recovery phase has to wait for the key to
// expire. A watchdog with an interval of up to 60 renews the key before the partition, so the expiry that it sets is
// tested. The partition is short, so that a watchdog that outlives Unlock can renew the key afterwards.
func lostReleasePlan(p fault.Plan) fault.Plan {
	p.Hold = percent(p, 66)
	p.Patience = percent(p, 22) // The release times out during the partition.
	return withOutage(p, firstNodes(p.Nodes), 68, 100)
}

// interruptedAcquisitionPlan lets the nodes execute the holder's first command, but drops the reply and any rollback.
func interruptedAcquisitionPlan(p fault.Plan) fault.Plan {
	all := firstNodes(p.Nodes)
	p = fault.With(p, fault.Fault{Kind: fault.CutOut, Nodes: all, For: p.Duration})
	return withOutage(p, all, 7, 100)
}

// staggeredRecoveryPlan spreads the first attempts on the nodes over one TTL. Without a rollback, the keys then expire
// at different times, and each is set again by an attempt that fails on the other nodes.
func staggeredRecoveryPlan(p fault.Plan) fault.Plan {
	p.Clients = 8
	for i, node := range fault.NewDice(p.Seed, 0).Order(p.Nodes)[1:] {
		turn := percent(p, 5+100*(i+1)/p.Nodes)
		p = fault.With(p, fault.Fault{Kind: fault.Cut, Nodes: []int{node}, For: turn})
	}
	return p
}

// withOutage adds a partition of the nodes, during which their connections are reset repeatedly. The resets exhaust the
// retries of a client that has long timeouts, as go-redis has by default. Its requests would otherwise only be delayed.
func withOutage(p fault.Plan, nodes []int, from, to int) fault.Plan {
	const resetInterval = 3
	nodes = fault.Sorted(nodes)
	p = fault.With(p, fault.Fault{Kind: fault.Cut, Nodes: nodes, At: percent(p, from), For: percent(p, to-from)})
	for at := from + resetInterval; at < to; at += resetInterval {
		p = fault.With(p, fault.Fault{Kind: fault.Reset, Nodes: nodes, At: percent(p, at)})
	}
	return p
}

// slow returns a delay of all nodes.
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
