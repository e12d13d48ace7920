// Package fault defines fault plans for the chaos suite. A plan describes node, network, clock and client faults as
// data that can be printed, parsed and replayed. Package nemesis injects the faults.
//
// C1 to C4 refer to the properties that the suite checks: mutual exclusion, fencing, liveness and server load. See
// [github.com/quorumlock/redlock/chaos/check.Claim].
package fault

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is a type of fault. It determines how the fault is injected, and how it is healed after Fault.For has elapsed.
type Kind string

const (
	// KillEmpty kills a node with SIGKILL and restarts it without data.
	KillEmpty Kind = "kill-empty"
	// KillKeep kills a node with SIGKILL and restarts it with the data that it had persisted.
	KillKeep Kind = "kill-keep"
	// PowerLoss stops a node and restarts it with only the data that it had fsynced.
	PowerLoss Kind = "power-loss"
	// Pause suspends a node with SIGSTOP. When the node resumes, it executes the requests that were sent in the
	// meantime.
	Pause Kind = "pause"
	// Slow delays the traffic of a node by Fault.By in each direction.
	Slow Kind = "slow"
	// Cut drops the packets to and from a node.
	Cut Kind = "cut"
	// CutIn drops the requests to a node.
	CutIn Kind = "cut-in"
	// CutOut drops the replies of a node, which still executes the requests.
	CutOut Kind = "cut-out"
	// Reset resets a node's connections, interrupting any reply in progress.
	Reset Kind = "reset"
	// Flush runs FLUSHALL on a node.
	Flush Kind = "flush"
	// ScriptFlush runs SCRIPT FLUSH on a node.
	ScriptFlush Kind = "script-flush"
	// Jump steps the wall clock of a node by Fault.By.
	Jump Kind = "jump"
	// StopClient suspends a client process with SIGSTOP.
	StopClient Kind = "stop-client"
	// KillClient kills a client process with SIGKILL and starts a replacement.
	KillClient Kind = "kill-client"
	// Sleep suspends the machine that runs all clients for Fault.By, while the nodes keep running.
	Sleep Kind = "sleep"
	// Part partitions one client from some of the nodes by dropping packets. Other clients can still reach those nodes.
	Part Kind = "part"
	// PartIn drops one client's requests to some of the nodes.
	PartIn Kind = "part-in"
	// PartOut drops replies from some of the nodes to one client. The nodes still execute the requests.
	PartOut Kind = "part-out"
	// Backup copies a node's data as a replica would. This changes the node's master_replid, but no data is lost.
	Backup Kind = "backup"
	// Failover promotes a node's replica. The former master continues to accept writes until the fault is healed.
	Failover Kind = "failover"
	// Restore kills a node with SIGKILL and restarts it from its last Backup, or without data if there is none.
	Restore Kind = "restore"
	// SetMaxTTL sets the MaxTTL of the fleet to Fault.By for all clients, as an operator would.
	SetMaxTTL Kind = "set-maxttl"
)

// CloseClient closes a client's Locker while calls are in progress and locks are held, and starts a replacement process
// when Close returns. If Fault.Deadline is set, it calls Shutdown instead. It is supported only on the sim and stack
// tiers.
//
// The holders keep working for Fault.By, even after Close has returned, and then unlock. A holder that is still working
// one TTL after the wait for Unlock has ended stops without unlocking.
const CloseClient Kind = "close-client"

// Evict briefly exhausts a node's memory, causing it to evict every key that is eligible under Plan.Eviction. It is
// supported only on the stack tier.
const Evict Kind = "evict"

// MixUp delivers some of a node's replies to the wrong commands, as a faulty proxy, hook or client library would.
// Replies are duplicated, dropped, swapped or replaced by earlier replies. It is supported only on the sim tier.
const MixUp Kind = "mix-up"

// Faults that simulate managed Redis services.
const (
	// Close gracefully closes all client connections, as a server or proxy would. When triggered by a Point, it closes
	// them during a request.
	Close Kind = "close"
	// EndpointFailover is a failover in which the node's address does not change. First, the master accepts writes
	// without replicating them for Fault.By. It is then demoted, and the address points to a replica for Fault.For.
	// Finally, the address points to the new master.
	EndpointFailover Kind = "endpoint-failover"
	// RejectLogin closes all client connections and rejects new connections with WRONGPASS or NOAUTH.
	RejectLogin Kind = "reject-login"
)

// Redis Cluster faults. In a cluster, each node corresponds to a hash slot, and a node fault affects the master that
// serves the slot. PlannedFailover and ReplicaAway also apply to Sentinel deployments.
const (
	// CutBus partitions the master from the other servers, while clients can still reach it. If the fault lasts long
	// enough, the cluster replaces the master.
	CutBus Kind = "cut-bus"
	// PlannedFailover swaps the roles of the master and its replica. In a cluster, no writes are lost.
	PlannedFailover Kind = "planned-failover"
	// ReplicaAway stops one of the master's replicas and restarts it after Fault.For.
	ReplicaAway Kind = "replica-away"
	// ForcedFailover blocks replication from the master for Fault.For, then promotes the replica.
	ForcedFailover Kind = "forced-failover"
	// MoveSlot migrates the hash slot to another master. Half of its keys are migrated when the fault starts, and the
	// rest when it ends.
	MoveSlot Kind = "move-slot"
	// AbandonMove starts like MoveSlot, but cancels the migration instead of completing it. The keys that were already
	// migrated are lost.
	AbandonMove Kind = "abandon-move"
)

// trait holds the properties of a fault kind that the parser, the generator and the checkers depend on.
type trait struct {
	// instant means that the fault has no duration, so Fault.For is 0.
	instant bool
	// takesBy means that the fault needs a value in Fault.By.
	takesBy bool
	// client means that the fault affects a client rather than a node.
	client bool
	// allClients means that the fault affects all clients simultaneously.
	allClients bool
	// network means that the fault affects the network path to a node, so it may overlap with a server fault.
	network bool
	// silent means that the node does not vote during the fault.
	silent bool
	// forgets means that the node may have lost its lock state, so it is quarantined after the fault.
	forgets bool
	// late means that requests dropped during the fault may be retransmitted and arrive after it.
	late bool
	// outsideC1 means that the fault breaks the assumptions of C1.
	outsideC1 bool
	// partition means that the fault separates a client from the nodes in Fault.Nodes.
	partition bool
	// hosted marks a fault that is typical of managed services.
	hosted bool
	// cluster marks a fault of a Redis Cluster.
	cluster bool
}

// traits describes every kind. A tier supports a kind only if its target also has an injector for the kind.
var traits = map[Kind]trait{
	KillEmpty:   {silent: true, forgets: true},
	KillKeep:    {silent: true, forgets: true},
	PowerLoss:   {silent: true, forgets: true},
	Pause:       {silent: true},
	Slow:        {takesBy: true, network: true},
	Cut:         {network: true, silent: true, late: true},
	CutIn:       {network: true, silent: true, late: true},
	CutOut:      {network: true, silent: true},
	Reset:       {network: true, instant: true},
	Flush:       {instant: true, forgets: true},
	ScriptFlush: {instant: true},
	Jump:        {instant: true, takesBy: true, outsideC1: true},
	StopClient:  {client: true},
	KillClient:  {client: true, instant: true},
	Sleep:       {client: true, allClients: true, instant: true, takesBy: true},
	Part:        {client: true, partition: true, late: true},
	PartIn:      {client: true, partition: true, late: true},
	PartOut:     {client: true, partition: true},
	Backup:      {instant: true},
	Failover:    {forgets: true},
	Restore:     {silent: true, forgets: true},
	SetMaxTTL:   {client: true, allClients: true, instant: true, takesBy: true},
	CloseClient: {client: true, instant: true},
	Evict:       {instant: true, forgets: true},
	MixUp:       {network: true, silent: true},

	Close:            {hosted: true, network: true, instant: true},
	EndpointFailover: {hosted: true, takesBy: true, silent: true, forgets: true},
	RejectLogin:      {hosted: true, silent: true},

	CutBus:          {cluster: true, silent: true, forgets: true},
	PlannedFailover: {cluster: true, instant: true, forgets: true},
	ReplicaAway:     {cluster: true},
	ForcedFailover:  {cluster: true, forgets: true},
	MoveSlot:        {cluster: true, silent: true, forgets: true},
	AbandonMove:     {cluster: true, silent: true, forgets: true},
}

// Kinds returns all kinds of faults, sorted by name.
func Kinds() []Kind { return slices.Sorted(maps.Keys(traits)) }

// HostedKinds returns the faults that simulate managed services.
func HostedKinds() []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return !k.Hosted() })
}

// Hosted reports whether k simulates a fault of a managed service.
func (k Kind) Hosted() bool { return traits[k].hosted }

// OfCluster reports whether k is a Redis Cluster fault that does not apply to independent masters.
func (k Kind) OfCluster() bool { return traits[k].cluster }

// Known reports whether k is a valid fault kind.
func Known(k Kind) bool { _, known := traits[k]; return known }

// Inside reports whether the fault satisfies the assumptions of mutual exclusion (C1). If a plan contains a fault that
// does not, C1 is waived, but fencing (C2) must still hold.
func (k Kind) Inside() bool { return !traits[k].outsideC1 }

// Forgets reports whether the fault may cause a node to lose its lock state.
func (k Kind) Forgets() bool { return traits[k].forgets }

// Silent reports whether the node may be unresponsive to a client during the fault.
func (k Kind) Silent() bool { return traits[k].silent || traits[k].partition || k == Slow }

// Late reports whether requests sent during the fault may arrive after it is healed, even if the client has exited by
// then.
func (k Kind) Late() bool { return traits[k].late }

// OfClient reports whether the fault affects a client rather than a node.
func (k Kind) OfClient() bool { return traits[k].client }

// OfNetwork reports whether the fault affects the network path to a node rather than the node itself.
func (k Kind) OfNetwork() bool { return traits[k].network }

// Instant reports whether the fault is instantaneous and therefore has no duration.
func (k Kind) Instant() bool { return traits[k].instant }

// Fault is a single fault in a plan.
type Fault struct {
	// At is when the fault begins. If On is set, At is when the failpoint is armed.
	At time.Duration
	// For is the time from the beginning of the fault until it is healed.
	For  time.Duration
	Kind Kind
	// Nodes lists the affected nodes, numbered from 1. For Part, PartIn and PartOut, these are the nodes from which the
	// client is partitioned. Nodes is empty if On is set, because the fault then affects whichever node reaches the
	// failpoint.
	Nodes []int
	// Client is the affected client, numbered from 1. It is 0 for node faults and for faults that affect all clients.
	Client int
	// By is the parameter of Slow, Jump, Sleep, SetMaxTTL, EndpointFailover and CloseClient.
	By time.Duration
	// Deadline is the timeout of the Shutdown call that CloseClient makes. If it is zero, CloseClient calls Close.
	Deadline time.Duration
	// On is the failpoint that triggers the fault, or nil.
	On *Point
}

// length is the time from the beginning of a fault until it is healed.
func (f Fault) length() time.Duration {
	if f.Kind == EndpointFailover {
		return f.By + f.For
	}
	return f.For
}

// Op is the type of request that triggers a Point.
type Op string

// Request types that can trigger a Point.
const (
	Acquire Op = "acquire"
	Extend  Op = "extend"
	Release Op = "release"
)

// Point is a failpoint: a step in the protocol that triggers a fault. It fires on the nth node to receive a request of
// type Op for a given lock value, where n is Vote. The fault starts before that node executes the request or, if After
// is set, after it executes the request but before it replies.
type Point struct {
	Op    Op
	After bool
	// Vote is the node's position in the order of arrival, starting at 1.
	Vote int
}

func (p Point) String() string {
	when := "before"
	if p.After {
		when = "after"
	}
	return fmt.Sprintf("on %s %s %d", p.Op, when, p.Vote)
}

// String returns the fault in the format that Parse reads:
//
//	1.2s +800ms node 2,3 kill-empty
//	2s +500ms node ? pause on acquire after 2
//	3s client 1 kill-client
//	3s client 1 close-client unlock 2.5s deadline 3s
//	3s +500ms client 2 part 1,4
//	3s client all sleep 400ms
//	1s +1s node 4 slow 50ms
func (f Fault) String() string {
	words := []string{f.At.String()}
	if f.For > 0 {
		words = append(words, "+"+f.For.String())
	}
	switch {
	case traits[f.Kind].allClients:
		words = append(words, "client", "all")
	case f.Kind.OfClient():
		words = append(words, "client", strconv.Itoa(f.Client))
	case f.On != nil:
		words = append(words, "node", "?")
	default:
		words = append(words, "node", format(f.Nodes))
	}
	words = append(words, string(f.Kind))
	if traits[f.Kind].partition {
		words = append(words, format(f.Nodes))
	}
	if traits[f.Kind].takesBy {
		words = append(words, f.By.String())
	}
	if f.Kind == CloseClient && f.By != 0 {
		words = append(words, "unlock", f.By.String())
	}
	if f.Kind == CloseClient && f.Deadline != 0 {
		words = append(words, "deadline", f.Deadline.String())
	}
	if f.On != nil {
		words = append(words, f.On.String())
	}
	return strings.Join(words, " ")
}
