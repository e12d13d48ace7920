package protocol

import (
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// ReplicaLag is how long a master behind Sentinel may continue voting after its replicas have left it: the
// silence_limit of replicas.lua, and half a second for the network and for clocks that differ.
const ReplicaLag = 3500 * time.Millisecond

// Rules holds the client settings that determine when a node may vote.
type Rules struct {
	// Guard enables the restart guard, which prevents a node that may have lost locks from voting until its quarantine
	// has elapsed.
	Guard bool
	// MaxTTL is the longest TTL that a quarantine covers. It is used only if the fleet has no stored MaxTTL yet.
	MaxTTL time.Duration
	// MinQuarantine is the minimum quarantine period. A longer MaxTTL extends the quarantine.
	MinQuarantine time.Duration
	// N is the number of nodes, which must be the same for all clients of the fleet.
	N int
	// Fencing enables a fencing token for each lock.
	Fencing bool
	// Lag is how long a previous master may continue to accept writes after its replica is promoted. It is zero for a
	// node without replicas. It is set by the node, except in tests and simulations.
	Lag time.Duration
	// Namespace is the prefix of the library's internal keys and channels. Keys in requests must have the same prefix.
	Namespace string
	// Witness makes the restart guard use a witness key on servers that do not allow INFO in scripts.
	Witness bool
	// Groups is the number of fleets that lock names are sharded across, or 0 if groups are not used. Group is the
	// zero-based index of this node's fleet. Both must be the same for all clients of the node.
	Groups, Group int
	// HashTag follows the namespace in every key and channel when the node is a Redis Cluster hash slot. It is set by
	// the node.
	HashTag string
	// Sentinel indicates that the master may vote only while its replicas are replicating from it. It is set by the
	// node.
	Sentinel bool
	// BestEffort enables best-effort mode, which accepts any server that can run a script with a key and ignores
	// evictions. Guard, Witness and Fencing must be false.
	BestEffort bool
	// HookPrefix is what the client's hooks put before each key. It is set by the node.
	HookPrefix string
}

// NodeSpaceOf returns how a node with these rules names its keys.
func NodeSpaceOf(rules *Rules) keyspace.NodeSpace {
	return keyspace.NodeSpace{HookPrefix: rules.HookPrefix, Namespace: keyspace.Namespace(rules.Namespace), HashTag: rules.HashTag}
}
