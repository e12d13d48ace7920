package doctorcmd

import (
	"errors"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// nodeReport holds the probe results for one node. A field stays empty if the user lacks permission to read it, or if
// the server does not support the command.
type nodeReport struct {
	Addr      string    `json:"node"`
	State     nodeState `json:"state"`
	Reachable bool      `json:"reachable"`
	// Group is the group to which the node belongs. It is nil without ?groups=.
	Group *int `json:"group,omitempty"`
	// Voter is nil unless the node is a hash slot of a Redis Cluster. The fields below then describe its master.
	Voter *voterReport `json:"voter,omitempty"`
	// Server is "Redis" or "Valkey".
	Server   string `json:"server,omitempty"`
	Version  string `json:"version,omitempty"`
	Mode     string `json:"mode,omitempty"`
	TLS      bool   `json:"tls"`
	User     string `json:"user,omitempty"`
	Role     string `json:"role,omitempty"`
	Replicas int    `json:"replicas"`
	// ExpectedReplicas is how many replicas a master behind Sentinel should have, according to its own record.
	ExpectedReplicas int64  `json:"expected_replicas,omitempty"`
	RunID            string `json:"run_id,omitempty"`
	// Identity is the server's master_replid from INFO. The library compares it to detect a restart.
	Identity string `json:"identity,omitempty"`

	// OtherNamespaces are the namespaces of other fleets on this server that may lock the same keys. The default
	// namespace is the empty string.
	OtherNamespaces []string `json:"other_namespaces,omitempty"`

	// RTT is the shortest round-trip time that was measured.
	RTT display.Millis `json:"rtt_ms"`
	// ClockOffset is how far the node's clock is ahead of this machine's clock.
	ClockOffset display.Millis `json:"clock_offset_ms"`
	// ClockError is the uncertainty of ClockOffset, in either direction.
	ClockError display.Millis `json:"clock_error_ms"`

	// Epoch describes the record that the library keeps on the node to detect restarts. It is nil if the node has
	// no such record, because it is new or has lost its data.
	Epoch       *epochReport      `json:"epoch,omitempty"`
	Persistence persistenceReport `json:"persistence"`

	MaxMemory      int64  `json:"maxmemory"`
	UsedMemory     int64  `json:"used_memory"`
	EvictionPolicy string `json:"maxmemory_policy,omitempty"`
	// EvictedKeys is the server's count of evicted keys. It is nil if the server hides that counter.
	EvictedKeys *int64 `json:"evicted_keys,omitempty"`

	// MissingPermissions are the ACL rules that the user lacks, such as "+zadd".
	MissingPermissions []string `json:"missing_permissions,omitempty"`

	// network is "tcp", "tcp4", "tcp6" or "unix".
	network string
	// db is the number of the database in the node's URL.
	db int
	// layout is the node's place among the others, according to the URLs.
	layout protocol.Layout
	// space maps the keys of the fleet to those on the node.
	space keyspace.NodeSpace
	// rules are those of a Locker's node with this URL, apart from the witness.
	rules protocol.Rules
	// vote is the node's own answer to whether it votes. It is empty if voteErr is set.
	vote wire.VoteReport
	// voteErr is the error from asking the node whether it votes.
	voteErr error
	// lagBySettings is the failover lag that follows from the settings of a master behind Sentinel. Only the witness
	// guard relies on it.
	lagBySettings time.Duration
	// hasMinReplicas is true if min-replicas-to-write and min-replicas-max-lag are both set.
	hasMinReplicas bool
	// mayNotWait is true if the node is behind Sentinel and the user lacks permission to run WAIT.
	mayNotWait bool
	// hasPassword is true if the node's URL contains a password.
	hasPassword bool
	// behindSentinel is true if the node is whatever master its Sentinels name.
	behindSentinel bool
	// connectErr is the reason why the node is not reachable.
	connectErr error
	// keyAccessDenied is true if the user may not use the keys of locks, or the library's own keys.
	keyAccessDenied bool
	// commandErrs are the errors of commands that locks need, other than missing permissions.
	commandErrs []error
	// refusesWrites is true if the node refuses even a write that needs no memory, as after a failed snapshot.
	refusesWrites bool
	// replaySkipsWrites is true if the server would skip the library's writes when it loads its append-only file.
	replaySkipsWrites bool
	// mayNotDryRun is true if replaySkipsWrites is unknown because the user lacks permission to run ACL DRYRUN.
	mayNotDryRun bool
	// replayProbeErr is any other reason why replaySkipsWrites is unknown.
	replayProbeErr error
	// restartDetectionErr says why the library would be unable to detect a restart of this node. It is nil if no such
	// obstacle was found.
	restartDetectionErr error
	// witnessAllowed is true if the node's URL asks for the witness guard.
	witnessAllowed bool
	// needsForcedInit is true if the node has no epoch, but keys that may be locks, or may have evicted both.
	// "redlock init" then needs --force.
	needsForcedInit bool
	// guardOff is true if the node's URL has ?guard=off, and with best effort.
	guardOff bool
	// isMiniredis is true for that test double, which gets no restart guard.
	isMiniredis bool
	// trial is nil unless the node is used with best effort.
	trial *trialReport
	// missingWitnessPermissions are the ACL rules that the user lacks for the witness guard.
	missingWitnessPermissions []string
	// clockMeasured is true if RTT, ClockOffset and ClockError are known.
	clockMeasured bool
	// infoLacksMaxMemory is true if the reply to INFO has no field maxmemory.
	infoLacksMaxMemory bool
	// makesNewLockerFail is true if redlock.New and redlock.Open fail with this node in their list,
	// however healthy the other nodes are.
	makesNewLockerFail bool
}

// serverAddr returns the address of the server that has the node, as far as it is known.
func (n *nodeReport) serverAddr() string {
	if n.Voter != nil {
		return n.Voter.Master
	}
	return n.Addr
}

// isClusterMemberListedAlone reports whether the URL of a standalone master leads to a server of a Redis Cluster.
func (n *nodeReport) isClusterMemberListedAlone() bool { return n.Mode == "cluster" && n.Voter == nil }

// needsWitness reports whether the node's scripts may not call INFO, so that only the witness guard works there.
func (n *nodeReport) needsWitness() bool {
	return errors.Is(n.restartDetectionErr, servercheck.ErrNeedsWitness)
}

// usesWitness reports whether clients with this URL use the witness guard on the node.
func (n *nodeReport) usesWitness() bool { return n.needsWitness() && n.witnessAllowed }

// needsReplicas reports whether the node votes only while its replicas follow it.
func (n *nodeReport) needsReplicas() bool { return n.rules.Sentinel && !n.needsWitness() }

// failoverLag returns the time by which the node's quarantine may be longer than that of a master without replicas.
func (n *nodeReport) failoverLag() time.Duration {
	own := n.lagBySettings
	switch {
	case n.needsReplicas():
		own = protocol.ReplicaLag
	case n.Voter != nil && n.Voter.assumedTimeout() != 0:
		own = servercheck.ClusterLag(n.Voter.assumedTimeout())
	}
	return max(own, n.vote.RecordedLag)
}

// nodeState says whether a node votes, and if not, why.
type nodeState string

const (
	// stateVoting means that the node votes.
	stateVoting nodeState = "votes"
	// stateCatchingUp means that the node's quarantine is over, but it has yet to learn from the other nodes how
	// high fencing tokens have risen. The next lock triggers that step.
	stateCatchingUp nodeState = "catching up"
	// stateQuarantined means that the node may not vote for a while, because it may have forgotten locks.
	stateQuarantined nodeState = "quarantine"
	// stateNew means that the library has no record (epoch) on the node: it is new, or has lost its data.
	stateNew nodeState = "new"
	// stateRestarted means that the node may have lost keys, and its quarantine has not begun yet.
	stateRestarted nodeState = "restarted"
	// stateMoving means that the node is a voter whose hash slot is being moved to another master.
	stateMoving nodeState = "moving"
	// stateSyncing means that the node is a master behind Sentinel that is waiting for a replica to synchronize.
	stateSyncing nodeState = "syncing"
	// stateUnusable means that the node answers, but has a problem that keeps it from voting.
	stateUnusable nodeState = "unusable"
	// stateUnreachable means that the node does not answer.
	stateUnreachable nodeState = "unreachable"
)

// epochReport describes a node's epoch, the record that the library keeps on the node to detect restarts.
type epochReport struct {
	MaxTTL display.Millis `json:"max_ttl_ms"`
	// FleetSize is the number of nodes with which the clients of this node are configured.
	FleetSize int `json:"nodes"`
	// Current is true if the node has not restarted or lost its data since this record was written.
	Current        bool           `json:"current"`
	QuarantineLeft display.Millis `json:"quarantine_left_ms"`
	// CaughtUp is true if the node has finished its quarantine, and has learned from the other nodes how high
	// fencing tokens have risen.
	CaughtUp bool `json:"caught_up"`

	// layout is the node's place among the others, according to its clients.
	layout protocol.Layout
	// longestTTLFromBeforeLowering is the longest TTL of any lock that may remain from before MaxTTL was lowered.
	longestTTLFromBeforeLowering time.Duration
	// longLockTTL is the longest TTL of a long lock (R19) that may exist, or 0. It outlasts the release of that lock.
	longLockTTL time.Duration
	// holdsLongLocks is true if the node lists a long lock that has neither been released nor expired.
	holdsLongLocks bool
	// awaitsUnresponsiveNode is true if the node cannot get a copy of the long locks after its quarantine, because
	// another node does not answer. QuarantineLeft is then the time until those must have expired.
	awaitsUnresponsiveNode bool
	// quarantineLength is the length of the node's last quarantine, as far as the node knows it.
	quarantineLength time.Duration
	// timeSinceQuarantineEnded is the time since the node's last quarantine ended. It is negative during the
	// quarantine.
	timeSinceQuarantineEnded time.Duration
}

// persistenceReport describes how a node stores its data on disk.
type persistenceReport struct {
	// AOF says whether the append-only file is enabled. It is nil if that is unknown.
	AOF   *bool  `json:"aof,omitempty"`
	Fsync string `json:"appendfsync,omitempty"`
	// Save is the server's schedule for snapshots, which is empty if snapshots are off.
	Save string `json:"save,omitempty"`
	// saveSettingKnown is true if the setting "save" could be read.
	saveSettingKnown bool
}

// summary returns "none", "snapshots", or "aof" with the fsync policy. It returns "" if the setting is unknown.
func (p persistenceReport) summary() string {
	switch {
	case p.AOF == nil:
		return ""
	case *p.AOF:
		return strings.TrimSpace("aof " + p.Fsync)
	case !p.saveSettingKnown:
		return ""
	case p.Save != "":
		return "snapshots"
	}
	return "none"
}
