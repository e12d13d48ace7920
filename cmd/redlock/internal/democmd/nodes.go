package democmd

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/chaos/procs"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// nodeCondition is the state in which the screen shows a node.
type nodeCondition struct {
	label string
	style display.Style
	// votes is true if a node in this condition can vote.
	votes bool
}

var (
	conditionUp          = nodeCondition{label: "up", style: display.Green, votes: true}
	conditionQuarantined = nodeCondition{label: "quarantined", style: display.Yellow}
	// conditionFailing is the condition of one of the user's nodes that returns errors.
	conditionFailing = nodeCondition{label: "failing", style: display.Red}
)

// faultDescription holds the words with which the screen shows one kind of fault.
type faultDescription struct {
	kind fault.Kind
	// beginVerb names the action that starts the fault, and endVerb the action that ends it.
	beginVerb string
	endVerb   string
	// condition is the condition of the node while the fault lasts.
	condition nodeCondition
}

// faultDescriptions has an entry for each kind of fault that the demo injects.
var faultDescriptions = [...]faultDescription{
	{
		kind: fault.KillEmpty, beginVerb: "kill", endVerb: "restart without data",
		condition: nodeCondition{label: "killed", style: display.Red},
	},
	{
		kind: fault.Pause, beginVerb: "pause", endVerb: "resume",
		condition: nodeCondition{label: "paused", style: display.Red},
	},
	{
		kind: fault.Slow, beginVerb: "delay", endVerb: "remove delay",
		condition: nodeCondition{label: "slow +50ms", style: display.Yellow, votes: true},
	},
	{
		kind: fault.Cut, beginVerb: "partition", endVerb: "reconnect",
		condition: nodeCondition{label: "partitioned", style: display.Red},
	},
}

// nodeStatus is what the screen shows for one node.
type nodeStatus struct {
	addr      string
	condition nodeCondition
	// conditionBeganAt is when the node entered its condition.
	conditionBeganAt time.Duration
	// quarantineEnd is when the quarantine of a quarantined node ends.
	quarantineEnd time.Duration
	// quarantineBegan is true once a Locker has connected to the restarted node. That first contact starts the
	// node's quarantine. Until then, quarantineEnd is an estimate.
	quarantineBegan bool
}

// votingNodesLocked returns the number of nodes that can vote, as far as the demo knows. Of several groups it counts
// the one with the fewest.
func (d *demo) votingNodesLocked() int {
	fewest := d.fleetSize
	for fleet := range slices.Chunk(d.nodes, d.fleetSize) {
		voting := 0
		for _, n := range fleet {
			if n.condition.votes {
				voting++
			}
		}
		fewest = min(fewest, voting)
	}
	return fewest
}

// setConditionLocked changes the condition of the node with index i, and logs the cause. It also logs
// when the change loses or restores the majority.
func (d *demo) setConditionLocked(i int, condition nodeCondition, cause display.Span) {
	d.nodes[i] = nodeStatus{
		addr: d.nodes[i].addr, condition: condition, conditionBeganAt: d.now(), quarantineEnd: d.now() + d.TTL,
	}
	d.logfLocked(cause.Style, "node %d: %s", i+1, cause.Text)
	voting := d.votingNodesLocked()
	majority := quorum.Majority(d.fleetSize)
	switch {
	case voting < majority && !d.quorumLost:
		d.logfLocked(display.Red, "quorum lost: %d of %d nodes voting, %d required", voting, d.fleetSize, majority)
	case voting >= majority && d.quorumLost:
		d.logfLocked(display.Green, "quorum restored: %d of %d nodes voting", voting, d.fleetSize)
	}
	d.quorumLost = voting < majority
}

// injectFaults has the chaos suite apply the planned faults to the embedded nodes. When ctx is cancelled, the
// suite ends all faults that are still active.
func (d *demo) injectFaults(ctx context.Context) {
	discardingLog := history.NewLogAt(d.start, func(history.Record) {})
	target := recordingFaultInjector{Target: &procs.Nodes{Fleet: d.fleet}, demo: d}
	nemesis.Run(ctx, target, planFaults(d.seed, d.Duration, d.TTL), discardingLog)
}

// recordingFaultInjector applies faults to nodes, and records each one in the demo. Its methods take node
// numbers that begin at 1.
type recordingFaultInjector struct {
	nemesis.Target
	demo *demo
}

func (t recordingFaultInjector) Begin(ctx context.Context, f fault.Fault, nodeNumber int) error {
	err := t.Target.Begin(ctx, f, nodeNumber)
	t.demo.recordFaultBegan(nodeNumber-1, f.Kind, err)
	return err
}

func (t recordingFaultInjector) End(ctx context.Context, f fault.Fault, nodeNumber int) error {
	err := t.Target.End(ctx, f, nodeNumber)
	t.demo.recordFaultEnded(nodeNumber-1, f.Kind, err)
	return err
}

// indexInFaultDescriptions returns the index of a kind of fault in faultDescriptions.
func indexInFaultDescriptions(kind fault.Kind) int {
	return slices.IndexFunc(faultDescriptions[:], func(f faultDescription) bool { return f.kind == kind })
}

// recordFaultBegan records the start of a fault on the node with index i, or the error that prevented it.
func (d *demo) recordFaultBegan(i int, kind fault.Kind, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	description := faultDescriptions[indexInFaultDescriptions(kind)]
	if err != nil {
		d.logfLocked(display.Red, "node %d: cannot %s: %v", i+1, description.beginVerb, err)
		return
	}
	d.faultsByKind[indexInFaultDescriptions(kind)]++
	d.setConditionLocked(i, description.condition, description.condition.style.Sprintf("%s", description.beginVerb))
}

// recordFaultEnded records the end of a fault on the node with index i, or the error that prevented it.
func (d *demo) recordFaultEnded(i int, kind fault.Kind, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	endVerb := faultDescriptions[indexInFaultDescriptions(kind)].endVerb
	switch {
	case err != nil:
		d.logfLocked(display.Red, "node %d: cannot %s: %v", i+1, endVerb, err)
	case kind == fault.KillEmpty:
		d.restartsWithoutData++
		d.setConditionLocked(i, conditionQuarantined, display.Yellow.Sprintf("%s", endVerb))
	default:
		d.setConditionLocked(i, conditionUp, display.Green.Sprintf("%s", endVerb))
	}
}

// onLockerEvent receives the events of all Lockers, and records when a node's quarantine begins or ends. Every
// Locker reports the same change, so only the first report has an effect.
func (d *demo) onLockerEvent(_ context.Context, e redlock.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.nodesRunInProcess {
		d.logUserNodeQuarantineLocked(e)
		return
	}
	i := slices.IndexFunc(d.nodes, func(n nodeStatus) bool {
		return n.addr == e.Node && n.condition == conditionQuarantined
	})
	if i < 0 {
		return
	}
	n := &d.nodes[i]
	switch {
	case e.Kind == redlock.NodeUp && !n.quarantineBegan:
		// The quarantine of a restarted node starts when the first Locker connects to it.
		n.quarantineBegan = true
		n.quarantineEnd = d.now() + d.TTL
	case e.Kind == redlock.NodeSettled:
		d.quarantinesEnded++
		cause := display.Green.Sprintf("voting again %s after the restart", display.Duration(d.now()-n.conditionBeganAt))
		if e.Err != nil {
			cause = display.Yellow.Sprintf("%s: %v", cause.Text, e.Err)
		}
		d.setConditionLocked(i, conditionUp, cause)
	}
}

// logUserNodeQuarantineLocked logs that one of the user's nodes is in quarantine, once for each node.
func (d *demo) logUserNodeQuarantineLocked(e redlock.Event) {
	if e.Kind != redlock.NodeQuarantined {
		return
	}
	text := e.Node + " is temporarily quarantined: it may have lost locks"
	if !d.alreadyLoggedMessages[text] {
		d.alreadyLoggedMessages[text] = true
		d.logfLocked(display.Yellow, "%s", text)
	}
}

// inspectEachGroup returns the reply of each node of each group to a request that changes nothing.
func inspectEachGroup(ctx context.Context, lockers *groups.Groups) [][]redlock.NodeState {
	var repliesByGroup [][]redlock.NodeState
	for _, locker := range lockers.Lockers() {
		// Only a probe name is accepted by the Locker of every group. Each reply has its own error.
		state, _ := locker.Inspect(ctx, keyspace.ProbeName("demo"))
		repliesByGroup = append(repliesByGroup, state.Nodes)
	}
	return repliesByGroup
}

// monitorUserNodes checks once a second whether each of the user's nodes answers, until ctx is cancelled.
func (d *demo) monitorUserNodes(ctx context.Context, lockers *groups.Groups) {
	for ctx.Err() == nil {
		replies := slices.Concat(inspectEachGroup(ctx, lockers)...)
		d.mu.Lock()
		for i, reply := range replies {
			switch {
			case reply.Err == nil && d.nodes[i].condition != conditionUp:
				d.setConditionLocked(i, conditionUp, display.Green.Sprintf("up"))
			case reply.Err != nil && d.nodes[i].condition != conditionFailing:
				d.setConditionLocked(i, conditionFailing, display.Red.Sprintf("failing: %v", connect.WithoutAddress(reply.Err)))
			}
		}
		d.mu.Unlock()
		workload.Idle(ctx, time.Second)
	}
}
