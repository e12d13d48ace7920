package nodeerror

import (
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// These errors say why the replicas of a master behind Sentinel do not let it vote (R9).
var (
	// ErrReplicaMissing is the ErrQuarantine of a master whose replicas may follow another.
	ErrReplicaMissing = fmt.Errorf("%w: the master has lost contact with a replica that Sentinel may have promoted",
		ErrQuarantine)
	// ErrNoReplica is the ErrReplicaMissing of a master that has no replica at all.
	ErrNoReplica = fmt.Errorf("%w, and has no other replica: start a replica or, "+
		"if the master is meant to run without replicas, connect to it directly instead of through Sentinel; %s",
		ErrReplicaMissing, BestEffortAdvice)
	// ErrReplicaSyncing is the ErrQuarantine of a master whose replicas cannot say yet that they follow it.
	ErrReplicaSyncing = fmt.Errorf("%w: the master needs a replica in order to vote, "+
		"and its replica has not yet completed or acknowledged the initial sync",
		ErrQuarantine)
	// ErrReplicaUnconfirmed means that no client has used the master for a time. It may have been frozen and replaced
	// meanwhile, which the next acknowledgement of a replica rules out.
	ErrReplicaUnconfirmed = errors.New("waiting for a replica to confirm that this server is still the master; " +
		"if this persists, replication is too slow")
)

// ReplicasMissing returns the ErrReplicaMissing of a master that has a replica, but lacks two or more.
func ReplicasMissing(namespace keyspace.Namespace) error {
	return fmt.Errorf("%w, and at least one other replica is also missing: start the replicas, "+
		"or run `redlock init%s --recount-replicas` if they were permanently removed",
		ErrReplicaMissing, namespace.Flag())
}
