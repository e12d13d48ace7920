package redlock

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/goredis"
	"github.com/quorumlock/redlock/internal/settings"
)

// checkClientType returns an error if a go-redis client cannot serve as one node. A node must be the same
// master for all programs. If a client chooses among independent servers by itself, two programs may choose
// differently, and both be granted the same lock.
func checkClientType(s *settings.Locker, client redis.UniversalClient) error {
	inner := goredis.Unwrap(client)
	if isNil(inner) {
		return errors.New("the client is nil")
	}
	switch inner.(type) {
	case *redis.Client:
		return nil // If it leads to a replica, as with ReplicaOnly, the node finds that out.
	case *redis.ClusterClient:
		if s.RestartGuard || s.Fencing {
			return errors.New("a Cluster client needs NewCluster, or else WithoutRestartGuard and WithoutFencing: " +
				"as one node it does not have names, epoch and counters on one server " +
				"(for a master behind Sentinel, use redis.NewFailoverClient, without RouteByLatency and RouteRandomly)")
		}
		return nil
	case *redis.Ring:
		return errors.New("a Ring spreads names over servers and moves them when one fails: give one client per master")
	case *redis.MultiDBClient:
		return errors.New("a MultiDBClient moves to another server when one fails, and the locks do not move with it: give one client per master")
	}
	// A program may be built with a later go-redis, which may have more types.
	if declaredByGoRedis(inner) {
		return fmt.Errorf("it is not known whether a %T stays with one master: give one redis.Client per master", inner)
	}
	return nil
}

func declaredByGoRedis(client redis.UniversalClient) bool {
	declared := reflect.Indirect(reflect.ValueOf(client)).Type()
	return declared.PkgPath() == reflect.TypeFor[redis.Options]().PkgPath()
}
