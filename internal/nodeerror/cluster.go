package nodeerror

import (
	"errors"
	"fmt"
	"regexp"
)

// ClusterMemberAdvice tells the user what to do about a node that is one server of a Redis Cluster.
const ClusterMemberAdvice = "the node is part of a Redis Cluster: use redis+cluster://HOST:PORT to connect to the " +
	"whole cluster (rediss+cluster:// for TLS), or pass a redis.ClusterClient to redlock.NewUniversal; " + VotersWarning

// VotersWarning goes with each advice to use cluster voters, because an application may follow it in the middle of a
// migration.
const VotersWarning = "except in best-effort mode, locks on a cluster use different keys and are not mutually " +
	"exclusive with locks from redsync or other libraries: follow docs/migration.md"

// BestEffortAdviceForClusterMember is [BestEffortAdvice] for one server of a cluster, which has only some of the names.
const BestEffortAdviceForClusterMember = BestEffortAdvice + " (best-effort mode also requires connecting to " +
	"the whole cluster)"

// ErrClusterMember refuses one server of a Redis Cluster as a node.
var ErrClusterMember = fmt.Errorf("%w: %s; %s", ErrConfig, ClusterMemberAdvice, BestEffortAdviceForClusterMember)

// These errors say why a node that is a hash slot has no vote for now (R18). Each is a session fault, because the
// next connection looks for the slot's master again.
var (
	// ErrSlotElsewhere means that the server is not the master of the slot.
	ErrSlotElsewhere error = slotFault("the hash slot is now served by another master")
	// ErrSlotMoving means that the slot's keys are on two masters.
	ErrSlotMoving error = slotFault("the hash slot is being migrated to another master")
	// ErrOutOfTouch means that the master may have been replaced without knowing it.
	ErrOutOfTouch error = slotFault(
		"the master has had no recent contact with a majority of the cluster's masters and may have been replaced")
	// ErrUnconfirmed means the same, for a master whose own word is not enough.
	ErrUnconfirmed error = slotFault(
		"the master may have been replaced: no other master in the cluster could confirm that it owns the hash slot")
	// ErrClusterIncomplete means that the master knows too few others, while some hash slots have no master.
	ErrClusterIncomplete error = slotFault(
		"some hash slots have no master, so cluster creation may still be in progress")
	// ErrClusterDown means that the master serves no keys, because of what it knows about its cluster.
	ErrClusterDown error = slotFault("the server reports that the cluster is down: " +
		"it is partitioned from a majority of the masters, or a master has failed and " +
		"cluster-require-full-coverage is yes")
)

// slotFault is a ServerError, because the server has answered the request that gets it.
type slotFault string

func (f slotFault) Error() string { return string(f) }
func (slotFault) RedisError()     {}

// slotFaultByText maps the errors of Redis to what they mean for a hash slot.
var slotFaultByText = []struct {
	text  *regexp.Regexp
	fault error
}{
	{regexp.MustCompile(`^MOVED `), ErrSlotElsewhere},
	{regexp.MustCompile(`^(ASK|TRYAGAIN) `), ErrSlotMoving},
	{regexp.MustCompile(`^CLUSTERDOWN `), ErrClusterDown},
	// With cluster-allow-reads-when-down a script begins, and gets this error for its first write.
	{regexp.MustCompile(`^ERR .*while the cluster is down`), ErrClusterDown},
	// A script gets these errors for a key that it has not declared, if the key is missing from a moving slot.
	{regexp.MustCompile(`^ERR .*(non local key|rehashing of the slot)`), ErrSlotMoving},
}

// ForHashSlot returns what an error means for a node that is a hash slot. Redirections are never followed, since
// one node would then be on two servers. An error that is not about the cluster is returned unchanged.
func ForHashSlot(err error) error {
	if err == nil || !errors.As(err, new(ServerError)) {
		return err
	}
	for _, known := range slotFaultByText {
		if known.text.MatchString(err.Error()) {
			return known.fault
		}
	}
	return err
}

// ForClusterCommand returns an ErrConfig if a server has refused a CLUSTER command because it is in no cluster. Any
// other error is returned unchanged.
func ForClusterCommand(err error) error {
	if !errors.As(err, new(ServerError)) || !noCluster.MatchString(err.Error()) {
		return err
	}
	return fmt.Errorf("%w: the server is not part of a Redis Cluster (%v): use a redis:// or rediss:// URL, "+
		"or pass a redis.Client to redlock.New", ErrConfig, err)
}

// noCluster matches how Redis, Sentinel and Redis Enterprise refuse a CLUSTER command without a cluster.
var noCluster = regexp.MustCompile(`(?i)cluster support disabled|unknown command .cluster|command is not allowed`)
