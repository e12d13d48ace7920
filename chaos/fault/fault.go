// Package fault describes what is done to nodes, networks, clocks and clients:
// as data that can be printed, parsed and replayed. Nothing here does any of
// it; see package nemesis.
package fault

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is one fault with its end: what is broken at its beginning is healed
// after its For.
type Kind string

const (
	KillEmpty   Kind = "kill-empty"   // SIGKILL; comes back with nothing
	KillKeep    Kind = "kill-keep"    // SIGKILL; comes back with what its persistence kept
	PowerLoss   Kind = "power-loss"   // comes back with what had been fsynced
	Pause       Kind = "pause"        // SIGSTOP; executes later what it was sent meanwhile
	Slow        Kind = "slow"         // By longer in each direction
	Cut         Kind = "cut"          // packets vanish in both directions
	CutIn       Kind = "cut-in"       // requests vanish
	CutOut      Kind = "cut-out"      // requests are executed, replies vanish
	Reset       Kind = "reset"        // connections are reset, in mid-reply where one is under way
	Flush       Kind = "flush"        // FLUSHALL
	ScriptFlush Kind = "script-flush" // SCRIPT FLUSH
	Jump        Kind = "jump"         // the node's wall clock steps by By
	StopClient  Kind = "stop-client"  // SIGSTOP of a client's process
	KillClient  Kind = "kill-client"  // SIGKILL of it; another takes its place
	Sleep       Kind = "sleep"        // the machine of all clients is suspended for By: only others notice that time pass
	Part        Kind = "part"         // packets between a client and some nodes vanish; others reach them
	PartIn      Kind = "part-in"      // its requests to them vanish
	PartOut     Kind = "part-out"     // its requests are executed, replies vanish
	Backup      Kind = "backup"       // its data are copied as to a replica: another master_replid, and nothing lost
	Failover    Kind = "failover"     // its replica is promoted; the master before it takes writes too until the end
	Restore     Kind = "restore"      // SIGKILL; comes back with the data of its last Backup, or with nothing
	SetMaxTTL   Kind = "set-maxttl"   // an operator sets the MaxTTL of the fleet to By, for all clients
)

// CloseClient closes the Locker of a client's process in the middle of its calls and holds. When Close has returned,
// the process ends, and another takes its place. It is done in simulated time only.
const CloseClient Kind = "close-client"

// Evict lets a node run out of memory for a moment, so that it evicts every key that the Eviction of its plan allows.
// It is done on the tier stack only.
const Evict Kind = "evict"

// The faults of rented endpoints.
const (
	// Close closes the connections of all clients in an orderly way, as a server or a proxy does. At a point, that
	// happens in the middle of a request.
	Close Kind = "close"
	// EndpointFailover is a failover behind one address. First the master takes writes for By that its replica does not
	// get. Then it is demoted, and for For the address leads to a replica. After that it leads to the promoted one.
	EndpointFailover Kind = "endpoint-failover"
	// RejectLogin closes the connections of all clients, and answers new ones with WRONGPASS or NOAUTH.
	RejectLogin Kind = "reject-login"
)

// The faults of a Redis Cluster. A node is a hash slot there, and a fault of a node hits the master that has the slot.
// PlannedFailover and ReplicaAway also happen behind Sentinel.
const (
	// CutBus cuts the master off from the other servers, while clients still reach it. If that lasts, it is replaced.
	CutBus Kind = "cut-bus"
	// PlannedFailover makes the master and its replica change roles. In a cluster no write is lost.
	PlannedFailover Kind = "planned-failover"
	// ReplicaAway ends one replica of the master, and starts it again after For.
	ReplicaAway Kind = "replica-away"
	// ForcedFailover keeps the writes of the master from its replica for For. Then the replica takes over.
	ForcedFailover Kind = "forced-failover"
	// MoveSlot moves the slot to another master. Half of its keys are moved at the beginning, and the rest at the end.
	MoveSlot Kind = "move-slot"
	// AbandonMove begins like MoveSlot, but the move is called off at the end. The keys that were moved are lost.
	AbandonMove Kind = "abandon-move"
)

// trait is what the generator and the checkers know of a kind.
type trait struct {
	instant bool // over at once: For is 0
	by      bool // takes a By
	client  bool // is done to a client
	all     bool // … to all at once
	network bool // is done to the way to the node: goes with a fault of the node itself
	silent  bool // the node does not vote meanwhile
	forgets bool // the node sits out a MaxTTL after it
	late    bool // requests that vanish meanwhile may be sent again, and arrive after it
	outside bool // outside of the assumptions of C1
	from    bool // of a client: from which Nodes
	mixed   bool // is done in simulated time only, and Whole leaves it out
	hosted  bool // is a fault of rented endpoints, which Whole leaves out
	cluster bool // is a fault of a Redis Cluster, which Whole leaves out
}

var traits = map[Kind]trait{
	KillEmpty:   {silent: true, forgets: true},
	KillKeep:    {silent: true, forgets: true},
	PowerLoss:   {silent: true, forgets: true},
	Pause:       {silent: true},
	Slow:        {by: true, network: true},
	Cut:         {network: true, silent: true, late: true},
	CutIn:       {network: true, silent: true, late: true},
	CutOut:      {network: true, silent: true},
	Reset:       {network: true, instant: true},
	Flush:       {instant: true, forgets: true},
	ScriptFlush: {instant: true},
	Jump:        {instant: true, by: true, outside: true},
	StopClient:  {client: true},
	KillClient:  {client: true, instant: true},
	Sleep:       {client: true, all: true, instant: true, by: true},
	Part:        {client: true, from: true, late: true},
	PartIn:      {client: true, from: true, late: true},
	PartOut:     {client: true, from: true},
	Backup:      {instant: true},
	Failover:    {forgets: true},
	Restore:     {silent: true, forgets: true, mixed: true},
	SetMaxTTL:   {client: true, all: true, instant: true, by: true, mixed: true},
	CloseClient: {client: true, instant: true, mixed: true},
	Evict:       {instant: true, forgets: true, mixed: true},

	Close:            {hosted: true, network: true, instant: true},
	EndpointFailover: {hosted: true, by: true, silent: true, forgets: true},
	RejectLogin:      {hosted: true, silent: true},

	CutBus:          {cluster: true, silent: true, forgets: true},
	PlannedFailover: {cluster: true, instant: true, forgets: true},
	ReplicaAway:     {cluster: true},
	ForcedFailover:  {cluster: true, forgets: true},
	MoveSlot:        {cluster: true, silent: true, forgets: true},
	AbandonMove:     {cluster: true, silent: true, forgets: true},
}

// Kinds are all of them, in the order of their names.
func Kinds() []Kind { return slices.Sorted(maps.Keys(traits)) }

// HostedKinds are the faults of rented endpoints.
func HostedKinds() []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return !k.Hosted() })
}

// Hosted says whether it is a fault of rented endpoints.
func (k Kind) Hosted() bool { return traits[k].hosted }

// OfCluster says whether it is among the faults of a Redis Cluster, which independent masters cannot suffer.
func (k Kind) OfCluster() bool { return traits[k].cluster }

// Known says whether there is such a kind.
func Known(k Kind) bool { _, known := traits[k]; return known }

// Inside says whether a plan with this fault stays inside the assumptions under
// which two leases never overlap (C1). Under the others only C2 is claimed.
func (k Kind) Inside() bool { return !traits[k].outside }

// Forgets says whether a node may have forgotten locks after it.
func (k Kind) Forgets() bool { return traits[k].forgets }

// Silent says whether a client may get no answer from the node meanwhile.
func (k Kind) Silent() bool { return traits[k].silent || traits[k].from || k == Slow }

// Late says whether requests may arrive after it that were sent before its end, by clients
// that are no more.
func (k Kind) Late() bool { return traits[k].late }

// OfClient says whether it is done to a client, not to a node.
func (k Kind) OfClient() bool { return traits[k].client }

// OfNetwork says whether it is done to the way to a node, not to the node.
func (k Kind) OfNetwork() bool { return traits[k].network }

// Instant says whether it has no end.
func (k Kind) Instant() bool { return traits[k].instant }

// Fault is one entry of a plan.
type Fault struct {
	At   time.Duration // when it begins; with On, when it is armed
	For  time.Duration // from its beginning until it is healed
	Kind Kind
	// Nodes are those hit, from 1. With On there are none: it hits the node at
	// which the point is reached. Of Part and its kin: those out of reach.
	Nodes  []int
	Client int           // from 1; of a fault of clients; 0 for all
	By     time.Duration // of Slow, Jump, Sleep, SetMaxTTL and EndpointFailover
	On     *Point
}

// length is the time from the beginning of a fault until it is healed.
func (f Fault) length() time.Duration {
	if f.Kind == EndpointFailover {
		return f.By + f.For
	}
	return f.For
}

// Op is what a request does, as far as points go.
type Op string

// The requests that a point may wait for.
const (
	Acquire Op = "acquire"
	Extend  Op = "extend"
	Release Op = "release"
)

// Point is a moment in the protocol, and so a failpoint: the Vote-th node that
// gets a request with one value, before the node executes it, or after it has
// executed it and before the reply.
type Point struct {
	Op    Op
	After bool
	Vote  int // from 1
}

func (p Point) String() string {
	when := "before"
	if p.After {
		when = "after"
	}
	return fmt.Sprintf("on %s %s %d", p.Op, when, p.Vote)
}

// String is the fault as Parse reads it:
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
	case traits[f.Kind].all:
		words = append(words, "client", "all")
	case f.Kind.OfClient():
		words = append(words, "client", strconv.Itoa(f.Client))
	case f.On != nil:
		words = append(words, "node", "?")
	default:
		words = append(words, "node", format(f.Nodes))
	}
	words = append(words, string(f.Kind))
	if traits[f.Kind].from {
		words = append(words, format(f.Nodes))
	}
	if traits[f.Kind].by {
		words = append(words, f.By.String())
	}
	if f.On != nil {
		words = append(words, f.On.String())
	}
	return strings.Join(words, " ")
}

// parseNodes reads a list of nodes; nil if it is none.
func parseNodes(text string) (nodes []int) {
	if parseList(text, &nodes) != nil || slices.Min(nodes) < 1 {
		return nil
	}
	return nodes
}

// Parse reads what String writes.
func Parse(text string) (Fault, error) {
	bad := func(why string) (Fault, error) {
		return Fault{}, fmt.Errorf("fault %q: %s; write for example: 1.2s +800ms node 2,3 kill-empty", text, why)
	}
	words := strings.Fields(text)
	next := func() string {
		if len(words) == 0 {
			return ""
		}
		w := words[0]
		words = words[1:]
		return w
	}
	var f Fault
	var err error
	if f.At, err = time.ParseDuration(next()); err != nil || f.At < 0 {
		return bad("it begins with the time, from 0 on")
	}
	if len(words) > 0 && strings.HasPrefix(words[0], "+") {
		if f.For, err = time.ParseDuration(next()[1:]); err != nil || f.For <= 0 {
			return bad("after + comes how long it lasts")
		}
	}
	what, who := next(), next()
	f.Kind = Kind(next())
	t, known := traits[f.Kind]
	if !known {
		return bad(fmt.Sprintf("kind %q is none of %v", f.Kind, Kinds()))
	}
	switch {
	case what == "client" && t.all:
		if who != "all" {
			return bad(string(f.Kind) + " is done to all clients: client all")
		}
	case what == "client" && t.client:
		if f.Client, err = strconv.Atoi(who); err != nil || f.Client < 1 {
			return bad("clients are numbered from 1")
		}
		if t.from {
			if f.Nodes = parseNodes(next()); f.Nodes == nil {
				return bad(string(f.Kind) + " needs the nodes that are out of reach")
			}
		}
	case what == "node" && !t.client:
		f.Nodes = parseNodes(who)
		if f.Nodes == nil && who != "?" {
			return bad("nodes are numbered from 1, or ? with a point")
		}
	default:
		return bad("it is done to a node or to a client, as its kind is")
	}
	if t.by {
		if f.By, err = time.ParseDuration(next()); err != nil {
			return bad(string(f.Kind) + " needs a duration")
		}
	}
	if len(words) == 4 && words[0] == "on" {
		vote, err := strconv.Atoi(words[3])
		if err != nil || vote < 1 || (words[2] != "before" && words[2] != "after") ||
			!slices.Contains([]Op{Acquire, Extend, Release}, Op(words[1])) {
			return bad("a point is: on acquire|extend|release before|after VOTE")
		}
		f.On = &Point{Op(words[1]), words[2] == "after", vote}
		words = nil
	}
	switch {
	case len(words) > 0:
		return bad("too much at its end: " + strings.Join(words, " "))
	case (f.On == nil) == (who == "?"):
		return bad("a point goes with node ?, and node ? with a point")
	case t.instant != (f.For == 0):
		return bad("how long it lasts is missing, or does not apply")
	}
	return f, nil
}
