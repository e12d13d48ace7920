package nodeerror

import (
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// These errors say why the replicas of a master behind Sentinel do not let it vote (R9).
var (
	// ErrReplicaMissing is the ErrQuarantine of a master whose replicas may follow another.
	ErrReplicaMissing = fmt.Errorf("%w: it has lost sight of a replica, which Sentinel may have made a master", ErrQuarantine)
	// ErrNoReplica is the ErrReplicaMissing of a master that has no replica at all.
	ErrNoReplica = fmt.Errorf("%w, and no other follows it: start a replica, or list the server by its own address if it has none; %s",
		ErrReplicaMissing, BestEffortAdvice)
	// ErrReplicaSyncing is the ErrQuarantine of a master whose replicas cannot say yet that they follow it.
	ErrReplicaSyncing = fmt.Errorf("%w: it votes only while a replica follows it, and that one is still getting its copy or has yet to acknowledge it",
		ErrQuarantine)
	// ErrReplicaUnconfirmed means that no client has used the master for a time. It may have been frozen and replaced
	// meanwhile, which the next acknowledgement of a replica rules out.
	ErrReplicaUnconfirmed = errors.New("waits for a replica to confirm that it is still the master; " +
		"if that lasts, replication is too slow")
)

// ReplicasMissing returns the ErrReplicaMissing of a master that has a replica, but lacks two or more.
func ReplicasMissing(namespace keyspace.Namespace) error {
	return fmt.Errorf("%w, and of another: start them, or if they are gone for good, run `redlock init%s --recount-replicas`",
		ErrReplicaMissing, namespace.Flag())
}
