// Package fault describes faults of nodes, networks, clocks and clients as data that can be printed, parsed and
// replayed. Package nemesis injects the faults.
//
// C1 to C4 are the claims of exclusion, fencing, progress and cost: see [github.com/quorumlock/redlock/chaos/check.Claim].
package fault

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is a type of fault. It determines both what breaks when the fault begins and how it is healed after Fault.For.
type Kind string

const (
	// KillEmpty kills a node with SIGKILL and restarts it without data.
	KillEmpty Kind = "kill-empty"
	// KillKeep kills a node with SIGKILL and restarts it with the data that it had persisted.
	KillKeep Kind = "kill-keep"
	// PowerLoss stops a node and restarts it with only the data that it had fsynced.
	PowerLoss Kind = "power-loss"
	// Pause stops a node with SIGSTOP. Afterwards the node executes the requests that were sent meanwhile.
	Pause Kind = "pause"
	// Slow delays the traffic of a node by Fault.By in each direction.
	Slow Kind = "slow"
	// Cut drops the packets to and from a node.
	Cut Kind = "cut"
	// CutIn drops the requests to a node.
	CutIn Kind = "cut-in"
	// CutOut drops the replies of a node, which still executes the requests.
	CutOut Kind = "cut-out"
	// Reset resets the connections of a node, in the middle of a reply if one is under way.
	Reset Kind = "reset"
	// Flush runs FLUSHALL on a node.
	Flush Kind = "flush"
	// ScriptFlush runs SCRIPT FLUSH on a node.
	ScriptFlush Kind = "script-flush"
	// Jump steps the wall clock of a node by Fault.By.
	Jump Kind = "jump"
	// StopClient stops the process of a client with SIGSTOP.
	StopClient Kind = "stop-client"
	// KillClient kills the process of a client with SIGKILL. A new process takes its place.
	KillClient Kind = "kill-client"
	// Sleep suspends the machine of all clients for Fault.By, while time goes on for the nodes.
	Sleep Kind = "sleep"
	// Part drops the packets between one client and some nodes. Other clients still reach those nodes.
	Part Kind = "part"
	// PartIn drops the requests of one client to some nodes.
	PartIn Kind = "part-in"
	// PartOut drops the replies of some nodes to one client. The nodes still execute the requests.
	PartOut Kind = "part-out"
	// Backup copies the data of a node as a replica would. The node gets a new master_replid and loses nothing.
	Backup Kind = "backup"
	// Failover promotes the replica of a node. The former master also accepts writes until the fault ends.
	Failover Kind = "failover"
	// Restore kills a node with SIGKILL and restarts it from its last Backup, or without data if there is none.
	Restore Kind = "restore"
	// SetMaxTTL sets the MaxTTL of the fleet to Fault.By for all clients, as an operator would.
	SetMaxTTL Kind = "set-maxttl"
)

// CloseClient closes the Locker of a client's process in the middle of its calls and holds. When Close has returned,
// the process ends, and another takes its place. It is done in simulated time only.
const CloseClient Kind = "close-client"

// Evict lets a node run out of memory for a moment, so that it evicts every key that the Eviction of its plan allows.
// It is done on the tier stack only.
const Evict Kind = "evict"

// MixUp gives some commands to a node the replies to other commands, as a faulty proxy, hook or client library would.
// Replies are repeated, dropped, swapped, or replaced by earlier ones. It is done on the tier sim only.
const MixUp Kind = "mix-up"

// These are the faults of hosted Redis endpoints.
const (
	// Close closes the connections of all clients in an orderly way, as a server or a proxy does. With a Point, it does
	// so in the middle of a request.
	Close Kind = "close"
	// EndpointFailover is a failover in which the address of the node stays the same. For the duration Fault.By, the
	// master accepts writes that its replica does not get. Then the master is demoted, and for the duration Fault.For
	// the address leads to a replica. After that the address leads to the new master.
	EndpointFailover Kind = "endpoint-failover"
	// RejectLogin closes the connections of all clients, and answers new ones with WRONGPASS or NOAUTH.
	RejectLogin Kind = "reject-login"
)

// These are the faults of a Redis Cluster. A node is a hash slot there, and a fault of a node hits the master that
// serves the hash slot. PlannedFailover and ReplicaAway also apply to a Sentinel deployment.
const (
	// CutBus cuts the master off from the other servers, while clients still reach it. If the fault lasts long enough,
	// the cluster replaces the master.
	CutBus Kind = "cut-bus"
	// PlannedFailover makes the master and its replica change roles. In a cluster no write is lost.
	PlannedFailover Kind = "planned-failover"
	// ReplicaAway ends one replica of the master, and starts it again after For.
	ReplicaAway Kind = "replica-away"
	// ForcedFailover withholds the writes of the master from its replica for the duration Fault.For. Then the replica
	// takes over.
	ForcedFailover Kind = "forced-failover"
	// MoveSlot moves the hash slot to another master. Half of its keys move when the fault begins, and the rest when it
	// ends.
	MoveSlot Kind = "move-slot"
	// AbandonMove begins like MoveSlot, but the move is called off at the end. The keys that were moved are lost.
	AbandonMove Kind = "abandon-move"
)

// trait has the properties of a kind of fault on which the parser, the generator and the checkers depend.
type trait struct {
	// instant means that the fault has no duration, so Fault.For is 0.
	instant bool
	// takesBy means that the fault needs a value in Fault.By.
	takesBy bool
	// client means that the fault hits a client rather than a node.
	client bool
	// allClients means that the fault hits all clients at once.
	allClients bool
	// network means that the fault hits the network path to a node, so it may overlap with a fault of the server.
	network bool
	// silent means that the node does not vote during the fault.
	silent bool
	// forgets means that the node may have forgotten locks, so it is quarantined after the fault.
	forgets bool
	// late means that requests dropped during the fault may be retransmitted and arrive after it.
	late bool
	// outsideC1 means that the fault breaks the assumptions of C1.
	outsideC1 bool
	// partition means that the fault separates a client from the nodes in Fault.Nodes.
	partition bool
	// hosted marks a fault of hosted endpoints.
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

// HostedKinds returns the faults of hosted endpoints.
func HostedKinds() []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return !k.Hosted() })
}

// Hosted reports whether k is a fault of hosted endpoints.
func (k Kind) Hosted() bool { return traits[k].hosted }

// OfCluster reports whether k is a fault of a Redis Cluster, which independent masters cannot suffer.
func (k Kind) OfCluster() bool { return traits[k].cluster }

// Known says whether there is such a kind.
func Known(k Kind) bool { _, known := traits[k]; return known }

// Inside reports whether this fault stays inside the assumptions under which two leases never overlap (C1). A plan with
// any other fault does not claim C1, but still claims C2.
func (k Kind) Inside() bool { return !traits[k].outsideC1 }

// Forgets reports whether a node may have forgotten locks after the fault.
func (k Kind) Forgets() bool { return traits[k].forgets }

// Silent reports whether a client may get no answer from the node during the fault.
func (k Kind) Silent() bool { return traits[k].silent || traits[k].partition || k == Slow }

// Late reports whether requests sent during the fault may arrive after it, even if their client has ended by then.
func (k Kind) Late() bool { return traits[k].late }

// OfClient reports whether the fault hits a client rather than a node.
func (k Kind) OfClient() bool { return traits[k].client }

// OfNetwork reports whether the fault hits the network path to a node rather than the node itself.
func (k Kind) OfNetwork() bool { return traits[k].network }

// Instant reports whether the fault happens at one moment and has no duration.
func (k Kind) Instant() bool { return traits[k].instant }

// Fault is one entry of a plan.
type Fault struct {
	// At is when the fault begins. If On is set, At is when the failpoint is armed.
	At time.Duration
	// For is the time from the beginning of the fault until it is healed.
	For  time.Duration
	Kind Kind
	// Nodes lists the nodes that the fault hits, counted from 1. It is empty if On is set, because the fault then hits
	// the node that reaches the failpoint. For Part, PartIn and PartOut it lists the nodes that the client is cut off
	// from.
	Nodes []int
	// Client is the client that the fault hits, counted from 1. It is 0 for a fault of all clients or of nodes.
	Client int
	// By is the parameter of Slow, Jump, Sleep, SetMaxTTL and EndpointFailover.
	By time.Duration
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

// These are the requests that a Point can wait for.
const (
	Acquire Op = "acquire"
	Extend  Op = "extend"
	Release Op = "release"
)

// Point is a failpoint, a moment in the protocol at which a fault begins. It triggers at the Vote-th node that receives
// the request Op for one lock value. The fault begins before that node executes the request or, if After is set,
// between the execution and the reply.
type Point struct {
	Op    Op
	After bool
	// Vote is counted from 1.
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
	if f.On != nil {
		words = append(words, f.On.String())
	}
	return strings.Join(words, " ")
}
