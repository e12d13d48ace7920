package protocol

import (
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// ReplicaLag is how long a master behind Sentinel may go on voting after its replicas have left it: the silence_limit
// of replicas.lua, and half a second for the network and for clocks that differ.
const ReplicaLag = 3500 * time.Millisecond

// Rules are the client's settings that decide when a node votes.
type Rules struct {
	// Guard keeps a node that may have forgotten locks from voting until its quarantine is over.
	Guard bool
	// MaxTTL is the longest TTL that a quarantine covers. It applies only to a fleet that has no MaxTTL yet.
	MaxTTL time.Duration
	// MinQuarantine is the shortest quarantine. A longer MaxTTL lengthens the quarantine.
	MinQuarantine time.Duration
	// N is the number of nodes, which must be the same for all clients of the fleet.
	N int
	// Fencing gives each lock a token.
	Fencing bool
	// Lag is how long an old master may still take writes after its replica was promoted. It is
	// zero for a node without replicas. Behind Sentinel and in a cluster the node sets it.
	Lag time.Duration
	// Namespace is the prefix of the keys and channels that the library names itself. The keys in
	// requests must begin with it too.
	Namespace string
	// Witness lets Guard use a witness key on a server whose scripts may not call INFO.
	Witness bool
	// Groups is the number of fleets over which the names are spread, or 0 without groups. Group is the
	// number of this node's fleet among them, counted from 0. Both must be the same for all clients of the node.
	Groups, Group int
	// HashTag follows the namespace in every key and channel of a node that is a hash slot. The node sets it.
	HashTag string
	// Sentinel says that the master votes only while its replicas follow it. The node sets it.
	Sentinel bool
	// BestEffort accepts any server that runs scripts with a key, and ignores evictions. Guard, Witness and Fencing
	// must be false.
	BestEffort bool

	// hookPrefix is keyspace.NodeSpace.HookPrefix. The node sets it.
	hookPrefix string
}

// WithHookPrefix returns the rules for a node whose client puts a prefix before each key.
func WithHookPrefix(rules Rules, prefix string) *Rules {
	rules.hookPrefix = prefix
	return &rules
}

// NodeSpaceOf returns how a node with these rules names its keys.
func NodeSpaceOf(rules *Rules) keyspace.NodeSpace {
	return keyspace.NodeSpace{HookPrefix: rules.hookPrefix, Namespace: keyspace.Namespace(rules.Namespace), HashTag: rules.HashTag}
}
