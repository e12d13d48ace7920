package sentineltest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// hangTimeout is long enough that only a hang exceeds it.
const hangTimeout = 2 * time.Minute

var errNoMaster = errors.New("no Sentinel names a master")

// AwaitHealthy waits until the processes that are neither down nor paused agree: each server but the master is online
// as its replica, and each Sentinel names that master, has no failover in progress, and knows these replicas and the
// other Sentinels. After two minutes it returns an error that says what is missing.
func (g *Group) AwaitHealthy() error { return waitFor(g.checkHealth) }

func (g *Group) checkHealth() error {
	master := g.Master()
	if master == nil {
		return errNoMaster
	}
	if master.Info("role") != "master" {
		return fmt.Errorf("%s does not answer as the master", master.Addr())
	}
	replicas := slices.DeleteFunc(answering(g.servers), func(s *Server) bool { return s == master })
	replication := master.client.Info(context.Background(), "replication").Val()
	for _, replica := range replicas {
		isOnline := strings.Contains(replication, "port="+replica.Port()+",state=online")
		if !isOnline || replica.Info("master_link_status") != "up" {
			return fmt.Errorf("%s does not follow the master %s", replica.Addr(), master.Addr())
		}
	}
	for _, sentinel := range answering(g.sentinels) {
		if err := g.checkSentinel(sentinel, master, replicas); err != nil {
			return fmt.Errorf("the Sentinel %s: %w", sentinel.Addr(), err)
		}
	}
	return nil
}

func (g *Group) checkSentinel(sentinel, master *Server, replicas []*Server) error {
	ctx := context.Background()
	state := redis.NewMapStringStringCmd(ctx, "SENTINEL", "MASTER", MasterName)
	if err := sentinel.client.Process(ctx, state); err != nil {
		return err
	}
	if fields := state.Val(); fields["port"] != master.Port() || fields["flags"] != "master" {
		return fmt.Errorf("its master has the port %s and the flags %s", fields["port"], fields["flags"])
	}
	if others, _ := strconv.Atoi(state.Val()["num-other-sentinels"]); others < len(answering(g.sentinels))-1 {
		return fmt.Errorf("it knows only %d other Sentinels", others)
	}
	known := redis.NewMapStringStringSliceCmd(ctx, "SENTINEL", "REPLICAS", MasterName)
	if err := sentinel.client.Process(ctx, known); err != nil {
		return err
	}
	for _, replica := range replicas {
		isReachable := func(fields map[string]string) bool {
			return fields["port"] == replica.Port() && fields["flags"] == "slave"
		}
		if !slices.ContainsFunc(known.Val(), isReachable) {
			return fmt.Errorf("it does not reach the replica %s", replica.Addr())
		}
	}
	return nil
}

// checkReplicasAttached returns nil once the replicas have requested their initial sync.
func checkReplicasAttached(master *Server, count int) error {
	if attached := master.Info("connected_slaves"); attached != strconv.Itoa(count) {
		return fmt.Errorf("the master has %s of %d replicas", attached, count)
	}
	return nil
}

// answering returns the servers that are neither down nor paused.
func answering(servers []*Server) []*Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s *Server) bool { return !s.answers() })
}

// waitFor retries check until it returns nil. After hangTimeout it returns the last error.
func waitFor(check func() error) error {
	deadline := time.Now().Add(hangTimeout)
	for {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("sentineltest: after %v: %w", hangTimeout, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
