package doctorcmd

import (
	"errors"
	"fmt"
	"slices"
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
		r.addFinding(warning, n, "the server is miniredis, so the restart guard is disabled. Use it only for tests")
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
	r.checkMinReplicas(n)
	r.checkMemory(n)
	r.checkPermissions(n)
	r.checkWitness(n)
	r.checkNetwork(n)
	r.checkReplay(n)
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
		r.addFinding(problem, n, "%v (check the Sentinels and the master that they report)", n.connectErr)
		return
	}
	r.addFinding(problem, n, "%v", n.connectErr)
}

// mayFailOverBehindItsAddress reports whether the node has replicas, but is not accessed through Sentinel or as a voter.
func (n *nodeReport) mayFailOverBehindItsAddress() bool {
	return n.Replicas > 0 && !n.behindSentinel && n.Voter == nil
}

// checkReplication reports a node that is not a master, or whose URL does not say that it may fail over.
func (r *fleetReport) checkReplication(n *nodeReport) {
	switch {
	case n.Voter != nil:
		// The masters of a cluster should have replicas. The quarantine of a voter allows for their promotion.
	case n.Role != "" && n.Role != "master":
		r.markUnusable(n, "the server is a replica. Use the address of its master instead")
	case n.isClusterMemberListedAlone():
		scheme := "redis+cluster"
		if n.TLS {
			scheme = "rediss+cluster"
		}
		r.markUnusable(n, "the server is part of a Redis Cluster. Use a single URL for the whole cluster, "+
			"such as %s://%s; %s",
			scheme, n.Addr, nodeerror.VotersWarning)
	case n.mayFailOverBehindItsAddress():
		r.addFinding(warning, n, "the server has a replica. A failover behind this address is safe for locks within "+
			"the MaxTTL if no client can write to the old master after the switch. Otherwise a lock can have two "+
			"holders. To rule that out, use masters without replicas, or connect through Sentinel if you run it "+
			"(redis+sentinel://HOST:26379/NAME). See docs/safety.md#failover-behind-one-endpoint")
	}
}

// checkDuplicate reports a node that is the same server as one of the nodes listed before it.
func (r *fleetReport) checkDuplicate(n *nodeReport, earlier []*nodeReport) {
	for _, other := range earlier {
		// Voters on one master have separate keys, and so have groups in different databases.
		keysAreSeparate := n.space != other.space || n.layout.Group != other.layout.Group && n.db != other.db
		if n.RunID != "" && other.RunID == n.RunID && !keysAreSeparate {
			n.makesNewLockerFail = true
			r.markUnusable(n, "this is the same server as %s (run_id %s), so its vote would be counted twice. "+
				"List each master only once",
				other.Addr, n.RunID)
			return
		}
	}
}

// checkVersion reports an old Redis. Fencing tokens need ZADD GT of Redis 6.2, and the library is tested with Redis 7.
func (r *fleetReport) checkVersion(n *nodeReport) {
	var major, minor int
	_, err := fmt.Sscanf(n.Version, "%d.%d", &major, &minor)
	if err != nil || n.Server != "Redis" {
		return
	}
	switch {
	case major < 6 || major == 6 && minor < 2:
		r.markUnusable(n, "Redis %s is too old for fencing tokens. Use Redis 7 or later, or Valkey. Applications "+
			"can use Redis 5 and 6.0 with WithoutFencing, but doctor cannot check that setup. "+
			"See docs/servers.md#older-redis-versions", n.Version)
	case major < 7:
		r.addFinding(warning, n,
			"Redis %s is older than the versions that the library is tested with. Use Redis 7 or later, or Valkey",
			n.Version)
	}
}

// checkMinReplicas warns if min-replicas-to-write is set on a server where it does not stop locks. The voters of a
// cluster never rely on that setting.
func (r *fleetReport) checkMinReplicas(n *nodeReport) {
	if !n.hasMinReplicas || n.Voter != nil || !n.scriptsIgnoreMinReplicas() {
		return
	}
	r.addFinding(warning, n, "Redis %s ignores min-replicas-to-write in scripts, so the setting does not stop a "+
		"partitioned master from granting locks. If you rely on it, a lock can have two holders. Upgrade the master "+
		"and all its replicas to Redis 6.2.7 or later, or Valkey", n.Version)
}

// scriptsIgnoreMinReplicas reports whether the server's version lets scripts write although min-replicas-to-write is
// not met. Redis fixed this in 6.2.7 and 6.0.17, and never in version 5.
func (n *nodeReport) scriptsIgnoreMinReplicas() bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(n.Version, "%d.%d.%d", &major, &minor, &patch)
	switch {
	case err != nil || n.Server != "Redis":
		return false
	case major == 6 && minor == 0:
		return patch < 17
	default:
		return slices.Compare([]int{major, minor, patch}, []int{6, 2, 7}) < 0
	}
}

// checkPermissions reports missing permissions, and the other errors of the commands that were probed.
func (r *fleetReport) checkPermissions(n *nodeReport) {
	switch {
	case n.keyAccessDenied && n.Voter != nil:
		r.markUnusable(n, "user %s does not have access to the voters' keys. Run ACL SETUSER … ~%s ~%s on every "+
			"server (if the user is restricted to a key prefix, pass it with --prefix)",
			n.User, voterPattern(r.namespace, keyspace.LibraryPattern), voterPattern(r.namespace, keyspace.Space{Prefix: r.keyPrefix}.Pattern("")))
	case n.keyAccessDenied:
		r.markUnusable(n, "user %s does not have access to the lock keys or to %s. Grant ~%[2]s and a pattern that "+
			"matches your lock names (if the user is restricted to a key prefix, pass it with --prefix)",
			n.User, r.namespace.Pattern())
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
		r.markUnusable(n, "user %s does not have permission to run required commands. Run ACL SETUSER … %s%s",
			n.User, strings.Join(required, " "), where)
	}
	if len(forWakeUps) > 0 {
		r.addFinding(warning, n, "waiters fall back to polling because user %s does not have the Pub/Sub permissions "+
			"for release notifications. Run ACL SETUSER … %s%s",
			n.User, strings.Join(forWakeUps, " "), where)
	}
	if n.mayNotWait {
		r.addFinding(note, n, "if no client has been connected for 3s, the next lock takes up to a second longer "+
			"to acquire because user %s does not have permission to run WAIT. "+
			"Run ACL SETUSER … +wait on every server", n.User)
	}
	for _, err := range n.commandErrs {
		if strings.HasPrefix(err.Error(), "NOREPLICAS") {
			r.markUnusable(n, "the server rejects writes because fewer replicas are in sync than "+
				"min-replicas-to-write requires. Start the missing replicas or, if they were removed permanently, "+
				"lower the setting on the master and its replicas")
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
		r.addFinding(warning, n, "the round-trip time is more than half of the node timeout (%v). Increase the node "+
			"timeout (or the TTL) on all clients", r.nodeTimeout)
	}
	if n.hasPassword && !n.TLS && n.network != "unix" && !isLocal(n.serverAddr()) {
		scheme := "rediss"
		if n.Voter != nil && n.Voter.isAnnounced {
			scheme = "rediss+cluster"
		}
		r.addFinding(warning, n, "the password is sent over the network unencrypted. Use %s:// to enable TLS", scheme)
	}
}

// checkPersistence adds a note on what the node's persistence settings mean for locks. Whatever they are, a
// restarted node may not vote for a while (quarantine).
func (r *fleetReport) checkPersistence(n *nodeReport) {
	const quarantine = "A restarted node is quarantined regardless of its persistence settings"
	persistence := n.Persistence.summary()
	switch {
	case n.replaySkipsWrites:
		// The settings promise more than this server keeps, which checkReplay has reported.
	case persistence == "none":
		r.addFinding(note, n, "persistence is disabled, which is safe for locks with a TTL up to the MaxTTL. %s",
			quarantine)
	case persistence == "snapshots":
		r.addFinding(note, n, "RDB snapshots are enabled (save %s). Snapshots do not include the most recent locks, "+
			"and writing them uses extra memory. %s", n.Persistence.Save, quarantine)
	case persistence == "aof always":
		r.addFinding(note, n, "every write is synced to disk before the server responds (appendfsync always), "+
			"which is durable but slow. %s", quarantine)
	case strings.HasPrefix(persistence, "aof"):
		r.addFinding(note, n, "the append-only file is enabled (%s), but a crash may lose the most recent locks. %s",
			persistence, quarantine)
	}
}

// checkUnguardedNode sets the state of a node whose URL has ?guard=off, and warns if other clients rely on the guard.
func (r *fleetReport) checkUnguardedNode(n *nodeReport) {
	if n.Epoch != nil {
		r.addFinding(warning, n, "other clients rely on the restart guard on this node. A client with ?guard=off "+
			"bypasses the guard, so after a node restart it can acquire a lock that is still held. Remove "+
			"?guard=off, or use a different server")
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
		r.addFinding(problem, n, "the stored MaxTTL is %v, but %v was expected. To change it, run %s %[2]v",
			maxTTL, r.expectedMaxTTL, r.maxTTLCommand())
	}
}
