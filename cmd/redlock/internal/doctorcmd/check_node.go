package doctorcmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/node"
)

// checkNode adds the findings about the node with index i, and sets the node's state.
func (r *fleetReport) checkNode(i int) {
	n := r.Nodes[i]
	if n.isMiniredis {
		n.State = stateVoting
		r.addFinding(warning, n, "is miniredis, which gets no restart guard: use it only for tests")
		return
	}
	if n.Voter != nil {
		r.checkCluster(n)
	}
	if !n.Reachable {
		r.checkConnectError(n)
		return
	}
	r.checkReplication(n)
	r.checkDuplicate(n, r.Nodes[:i])
	r.checkVersion(n)
	r.checkMemory(n)
	r.checkPermissions(n)
	r.checkWitness(n)
	r.checkNetwork(n)
	if n.guardOff {
		r.checkUnguardedNode(n)
		return
	}
	r.checkPersistence(n)
	r.checkExpectedMaxTTL(n)
	if n.isClusterMemberListedAlone() || n.Voter != nil && !r.checkVoter(n) {
		return // The epoch may be on another server, so its absence says nothing.
	}
	state := r.checkVote(n)
	if n.State != stateUnusable {
		n.State = state
	}
}

// markUnusable adds a problem that keeps the node from voting.
func (r *fleetReport) markUnusable(n *nodeReport, format string, args ...any) {
	n.State = stateUnusable
	r.addFinding(problem, n, format, args...)
}

// checkConnectError reports a node with which the handshake failed.
func (r *fleetReport) checkConnectError(n *nodeReport) {
	n.makesNewLockerFail = errors.Is(n.connectErr, node.ErrClientConfig)
	n.State = stateUnreachable
	if errors.Is(n.connectErr, node.ErrConfig) || errors.Is(n.connectErr, node.ErrReplica) ||
		errors.As(n.connectErr, new(node.ServerError)) {
		n.State = stateUnusable // The server did answer, but with an error.
	}
	if n.Voter != nil && n.State == stateUnreachable && n.Voter.isAnnounced {
		r.checkUnreachableMaster(n)
		return
	}
	if n.behindSentinel && errors.Is(n.connectErr, node.ErrTimeout) {
		// The time may run out before the dial has said which server it was waiting for.
		r.addFinding(problem, n, "%v (check the Sentinels, and the master that they name)", n.connectErr)
		return
	}
	r.addFinding(problem, n, "%v", n.connectErr)
}

// checkReplication reports a node that is not a master, or whose URL does not say that it may fail over.
func (r *fleetReport) checkReplication(n *nodeReport) {
	switch {
	case n.Voter != nil:
		// The masters of a cluster should have replicas. The quarantine of a voter allows for their promotion.
	case n.Role != "" && n.Role != "master":
		r.markUnusable(n, "is a replica: list its master instead")
	case n.isClusterMemberListedAlone():
		scheme := "redis+cluster"
		if n.TLS {
			scheme = "rediss+cluster"
		}
		r.markUnusable(n, "is part of a Redis Cluster: give one URL for the whole cluster, as in %s://%s; %s",
			scheme, n.Addr, nodeerror.VotersWarning)
	case n.Replicas > 0 && !n.behindSentinel:
		r.addFinding(warning, n, "has a replica: if that is promoted under this address, "+
			"the old master may go on granting locks, so that one can have two holders. List the Sentinels instead "+
			"(redis+sentinel://HOST:26379/NAME, or a redis.NewFailoverClient), or use masters without replicas")
	}
}

// checkDuplicate reports a node that is the same server as one of the nodes listed before it.
func (r *fleetReport) checkDuplicate(n *nodeReport, earlier []*nodeReport) {
	for _, other := range earlier {
		// Voters on one master have separate keys, and so have groups in different databases.
		keysAreSeparate := n.space != other.space || n.layout.Group != other.layout.Group && n.db != other.db
		if n.RunID != "" && other.RunID == n.RunID && !keysAreSeparate {
			n.makesNewLockerFail = true
			r.markUnusable(n, "is the same server as %s (run_id %s): list every master once, or its vote counts twice",
				other.Addr, n.RunID)
			return
		}
	}
}

// checkVersion reports an old Redis. The library's scripts need ZADD GT of Redis 6.2, and are tested with Redis 7.
func (r *fleetReport) checkVersion(n *nodeReport) {
	var major, minor int
	_, err := fmt.Sscanf(n.Version, "%d.%d", &major, &minor)
	if err != nil || n.Server != "Redis" {
		return
	}
	switch {
	case major < 6 || major == 6 && minor < 2:
		r.markUnusable(n, "Redis %s is too old for the scripts of this library: use 7 or newer, or Valkey", n.Version)
	case major < 7:
		r.addFinding(warning, n,
			"Redis %s is older than what this library is tested with: use 7 or newer, or Valkey", n.Version)
	}
}

// checkPermissions reports missing permissions, and the other errors of the commands that were probed.
func (r *fleetReport) checkPermissions(n *nodeReport) {
	switch {
	case n.keyAccessDenied && n.Voter != nil:
		r.markUnusable(n, "the user %s may not use the keys of voters: ACL SETUSER … ~%s ~%s on every server "+
			"(if it may lock some names only, give what these begin with as --prefix)",
			n.User, voterPattern(r.namespace, keyspace.LibraryPattern), voterPattern(r.namespace, keyspace.Space{Prefix: r.keyPrefix}.Pattern("")))
	case n.keyAccessDenied:
		r.markUnusable(n, "the user %s may not use the keys of locks, or %s: "+
			"grant ~%[2]s and the names (and give what these begin with as --prefix)", n.User, r.namespace.Pattern())
	}
	where := ""
	if n.Voter != nil {
		where = " on every server" // A cluster does not copy its users from one server to another.
	}
	required, forWakeUps := n.splitMissingPermissions()
	if n.usesWitness() {
		required = append(required, n.missingWitnessPermissions...)
	}
	if len(required) > 0 {
		r.markUnusable(n, "the user %s has no permission for commands that locks need: ACL SETUSER … %s%s",
			n.User, strings.Join(required, " "), where)
	}
	if len(forWakeUps) > 0 {
		r.addFinding(warning, n, "waiters poll: the user %s may not be told when a lock is free: ACL SETUSER … %s%s",
			n.User, strings.Join(forWakeUps, " "), where)
	}
	if n.mayNotWait {
		r.addFinding(note, n, "the first lock after 3s without clients takes up to a second longer, "+
			"since the user %s may not ask the replicas to acknowledge: ACL SETUSER … +wait on every server", n.User)
	}
	for _, err := range n.commandErrs {
		if strings.HasPrefix(err.Error(), "NOREPLICAS") {
			r.markUnusable(n, "takes no writes, because its min-replicas-to-write asks for more replicas than keep up with it: "+
				"start the missing ones, or if they are gone for good, lower that setting on the master and its replicas")
			continue
		}
		r.markUnusable(n, "%v", err)
	}
	if n.restartDetectionErr != nil && !n.usesWitness() {
		r.markUnusable(n, "%v", n.restartDetectionErr)
	}
}

// checkNetwork reports a slow connection, and a password that is sent without encryption.
func (r *fleetReport) checkNetwork(n *nodeReport) {
	if n.clockMeasured && time.Duration(n.RTT) > r.nodeTimeout/2 {
		r.addFinding(warning, n, "takes more than half of the node timeout of %v to answer: "+
			"raise the timeout (or the TTL) on all clients", r.nodeTimeout)
	}
	if n.hasPassword && !n.TLS && n.network != "unix" && !isLocal(n.serverAddr()) {
		scheme := "rediss"
		if n.Voter != nil && n.Voter.isAnnounced {
			scheme = "rediss+cluster"
		}
		r.addFinding(warning, n, "the password crosses the network in the clear: use %s://", scheme)
	}
}

// checkPersistence adds a note on what the node's persistence settings mean for locks. Whatever they are, a
// restarted node may not vote for a while (quarantine).
func (r *fleetReport) checkPersistence(n *nodeReport) {
	const quarantine = "after a restart the node is in quarantine, whatever it has kept"
	persistence := n.Persistence.summary()
	switch {
	case persistence == "none":
		r.addFinding(note, n, "keeps nothing on disk: %s. That is enough for locks up to the MaxTTL", quarantine)
	case persistence == "snapshots":
		r.addFinding(note, n, "keeps snapshots (save %s): they are older than the last locks, "+
			"and cost memory while they are written; %s", n.Persistence.Save, quarantine)
	case persistence == "aof always":
		r.addFinding(note, n, "keeps every write before it answers (appendfsync always): safe and slow; %s", quarantine)
	case strings.HasPrefix(persistence, "aof"):
		r.addFinding(note, n, "keeps a log (%s): a crash may lose the last locks; %s", persistence, quarantine)
	}
}

// checkUnguardedNode sets the state of a node whose URL has ?guard=off, and warns if other clients rely on the guard.
func (r *fleetReport) checkUnguardedNode(n *nodeReport) {
	if n.Epoch != nil {
		r.addFinding(warning, n, "other clients use it with the restart guard, which a client with ?guard=off voids: "+
			"after a restart it can take a lock that they still hold. Leave out ?guard=off, or use another server")
	}
	if n.Voter != nil && !r.checkVoter(n) {
		return
	}
	if n.State != stateUnusable {
		n.State = stateVoting
	}
}

// checkExpectedMaxTTL reports a node whose MaxTTL differs from the flag --max-ttl.
func (r *fleetReport) checkExpectedMaxTTL(n *nodeReport) {
	if n.Epoch == nil || r.expectedMaxTTL == 0 {
		return
	}
	maxTTL := time.Duration(n.Epoch.MaxTTL)
	if maxTTL != r.expectedMaxTTL {
		r.addFinding(problem, n, "is used with a MaxTTL of %v, not of %v: to change it run %s %[2]v",
			maxTTL, r.expectedMaxTTL, r.maxTTLCommand())
	}
}
