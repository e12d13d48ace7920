package cluster

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"runtime"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// FollowsSentinel reports whether these are the options of a client from redis.NewFailoverClusterClient, which has one
// master behind Sentinel and no cluster. The only sign is that this function has made their ClusterSlots.
func FollowsSentinel(options *redis.ClusterOptions) bool {
	if options.ClusterSlots == nil {
		return false
	}
	name := runtime.FuncForPC(reflect.ValueOf(options.ClusterSlots).Pointer()).Name()
	return strings.Contains(name, ".NewFailoverClusterClient.")
}

// NewFailoverClient returns a client that asks the Sentinels for the master at each dial, as that of
// redis.NewFailoverClient does. c must come from options for which [FollowsSentinel] is true. The caller must close
// the client.
func (c Cluster) NewFailoverClient() *Client {
	l := &locator{cluster: c}
	client := c.NewClient(userclient.FailoverAddr)
	client.Options().Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
		slots, err := c.ReadSlots(ctx)
		if err != nil {
			return nil, err
		}
		// go-redis lists one range of hash slots, with the master before its replicas.
		if len(slots) != 1 || len(slots[0].Nodes) == 0 {
			return nil, fmt.Errorf("the client did not report exactly one master: %v", slots)
		}
		return l.dial(ctx, slots[0].Nodes[0].Addr)
	}
	return l.reusingClients(client)
}
