package redlock

import (
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/cluster"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// checkClientType returns an error if a go-redis client cannot serve as one node. A node must be the same
// master for all programs. If a client chooses among independent servers by itself, two programs may choose
// differently, and both be granted the same lock.
func checkClientType(s *settings.Locker, client redis.UniversalClient) error {
	inner := userclient.Unwrap(client)
	if isNil(inner) {
		return errNilClient
	}
	if s.BestEffort {
		return nil
	}
	switch inner := inner.(type) {
	case *redis.Client:
		return nil // If it leads to a replica, as with ReplicaOnly, the node finds that out.
	case *redis.ClusterClient:
		const fault = "a ClusterClient used as a single node does not support the restart guard or fencing tokens"
		switch {
		case !s.RestartGuard && !s.Fencing:
			return nil
		case cluster.FollowsSentinel(inner.Options()):
			return unsafeClientError(fault, "pass it to NewUniversal, or use redis.NewFailoverClient")
		}
		return unsafeClientError(fault, "pass it to NewUniversal or NewCluster; "+nodeerror.VotersWarning)
	case *redis.Ring:
		return unsafeClientError("a Ring shards locks across servers and remaps them when a server fails", "pass one client per master")
	}
	// A program may be built with a later go-redis, which has more types.
	switch userclient.TypeName(inner) {
	case "":
		return nil
	case "MultiDBClient":
		return unsafeClientError("a MultiDBClient fails over to another server without transferring the locks",
			"pass one client per master")
	}
	return unsafeClientError(fmt.Sprintf("cannot verify that a %T always uses the same master", inner),
		"pass one redis.Client per master")
}

// unsafeClientError refuses a client, and names both ways out.
func unsafeClientError(fault, remedy string) error {
	return fmt.Errorf("%s: %s; %s", fault, remedy, nodeerror.BestEffortAdvice)
}
