package cluster

//lint:file-ignore SA1019 CLUSTER SHARDS needs Redis 7, whereas every cluster knows CLUSTER SLOTS.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

const (
	// maxMembersAsked is how many of the servers that the cluster has named are asked before the seeds.
	maxMembersAsked = 3
	// maxAnswerAge is how long an answer of the cluster serves new connections. An overloaded client replaces its
	// connections often, and asking each time would add to its load.
	maxAnswerAge = 500 * time.Millisecond
	// maxAnswerAgeForSubscription is longer, because a subscription must reach the server that gets the requests.
	// Their connection has asked the cluster if that server has changed.
	maxAnswerAgeForSubscription = time.Minute
)

var (
	errNoMaster     = errors.New("the hash slot is not assigned to any master: run redis-cli --cluster check")
	errOtherCluster = errors.New("one of the cluster's addresses points to a server in a different cluster")
)

// locator finds the master of one hash slot. It remembers the cluster's servers, so that it outlasts its seeds.
type locator struct {
	cluster  Cluster
	hashSlot int
	clients  clientCache

	// mu guards the fields below.
	mu sync.Mutex
	// members are the servers in the latest answer of the cluster.
	members []redis.ClusterNode
	// master is the address that the latest answer has given for the hash slot, or empty before the first.
	master string
	// answeredAt is when the latest answer came.
	answeredAt time.Time
}

// dialMaster connects to the master of the hash slot.
func (l *locator) dialMaster(ctx context.Context) (conn net.Conn, err error) {
	maxAge := maxAnswerAge
	if driver.IsForSubscription(ctx) {
		maxAge = maxAnswerAgeForSubscription
	}
	l.mu.Lock()
	master := l.master
	isOutdated := time.Since(l.answeredAt) > maxAge
	l.mu.Unlock()
	if master == "" || isOutdated {
		master, err = l.findMaster(ctx)
	}
	if err != nil {
		return nil, err
	}
	return l.dial(ctx, master)
}

// checkSameCluster returns an error if a new connection has reached another cluster than the one that has named its
// address. That cluster has the same hash slot, which could vote at once.
func (l *locator) checkSameCluster(ctx context.Context, conn *redis.Conn) error {
	if l.cluster.ReadSlots != nil {
		return nil // The application's own answer need not have IDs.
	}
	ranges, err := conn.ClusterSlots(ctx).Result()
	if err == nil && !l.knowsAny(membersOf(ranges)) {
		return errOtherCluster
	}
	return err
}

// findMaster asks the cluster which master has the hash slot.
func (l *locator) findMaster(ctx context.Context) (string, error) {
	readSlots := l.cluster.ReadSlots
	if readSlots == nil {
		readSlots = l.askAnyServer
	}
	ranges, err := readSlots(ctx)
	if err != nil {
		return "", err
	}
	hasSlot := func(r redis.ClusterSlot) bool {
		return r.Start <= l.hashSlot && l.hashSlot <= r.End && len(r.Nodes) > 0
	}
	index := slices.IndexFunc(ranges, hasSlot)
	if index < 0 {
		return "", errNoMaster
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answeredAt = time.Now()
	l.members = membersOf(ranges)
	l.clients.setMemberCount(len(l.members))
	l.master = ranges[index].Nodes[0].Addr
	return l.master, nil
}

// membersOf returns each server in an answer to CLUSTER SLOTS once.
func membersOf(ranges []redis.ClusterSlot) []redis.ClusterNode {
	var members []redis.ClusterNode
	listed := make(map[string]bool)
	for _, r := range ranges {
		for _, server := range r.Nodes {
			if !listed[server.Addr] {
				listed[server.Addr] = true
				members = append(members, server)
			}
		}
	}
	return members
}

// answer is what one server has replied to CLUSTER SLOTS.
type answer struct {
	ranges []redis.ClusterSlot
	err    error
}

// askAnyServer returns the first answer to CLUSTER SLOTS. It asks one server after the other, and waits only briefly
// for one that is slow. The wait grows with each server, since the client itself may be the slow one. If all fail,
// it prefers an error that somebody has to correct.
func (l *locator) askAnyServer(ctx context.Context) ([]redis.ClusterSlot, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	candidates := l.serversToAsk()
	answers := make(chan answer, len(candidates))
	var bestErr error
	for asked, failed := 0, 0; failed < len(candidates); {
		var askNext <-chan time.Time
		if asked < len(candidates) {
			go func(addr string) { answers <- l.ask(ctx, addr) }(candidates[asked])
			asked++
			askNext = time.After(time.Duration(asked-failed) * l.cluster.Timeout / 2)
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return a.ranges, nil
			}
			failed++
			if _, permanent := nodeerror.Explain(a.err); permanent || bestErr == nil {
				bestErr = a.err
			}
		case <-askNext:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, bestErr
}

// serversToAsk returns a few members and then the seeds. The order is random, because a server that is partitioned from
// its cluster keeps reporting the old masters.
func (l *locator) serversToAsk() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var addrs []string
	for _, i := range rand.Perm(len(l.members))[:min(len(l.members), maxMembersAsked)] {
		addrs = append(addrs, l.members[i].Addr)
	}
	members := addrs // Comparing each seed with the other seeds as well would take quadratic time.
	for _, i := range rand.Perm(len(l.cluster.Seeds)) {
		if seed := l.cluster.Seeds[i]; !slices.Contains(members, seed) {
			addrs = append(addrs, seed)
		}
	}
	return addrs
}

// ask sends CLUSTER SLOTS to one server.
func (l *locator) ask(ctx context.Context, addr string) answer {
	server := l.takeClient(destination{addr: addr})
	defer l.clients.put(server)
	var ranges []redis.ClusterSlot
	err := server.query(ctx, func(ctx context.Context, client *redis.Client) (err error) {
		ranges, err = client.ClusterSlots(ctx).Result()
		return err
	})
	switch {
	case err != nil:
		return answer{err: nodeerror.ForClusterCommand(err)}
	case len(ranges) == 0:
		return answer{err: fmt.Errorf("%s: %v", addr, errNoMaster)} // The server has yet to join a cluster.
	case !slices.Contains(l.cluster.Seeds, addr) && !l.knowsAny(membersOf(ranges)):
		return answer{err: errOtherCluster}
	}
	for _, r := range ranges {
		for i := range r.Nodes {
			r.Nodes[i].Addr = CompleteAddr(r.Nodes[i].Addr, addr)
		}
	}
	return answer{ranges: ranges}
}

// knowsAny reports whether one of these servers was in the latest answer. If none was, an address
// has been given to a server of another cluster, as happens to the addresses of pods.
func (l *locator) knowsAny(servers []redis.ClusterNode) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(servers, func(server redis.ClusterNode) bool {
		return slices.ContainsFunc(l.members, func(member redis.ClusterNode) bool { return member.ID == server.ID })
	})
}

// CompleteAddr returns the address at which a server is reached, given what the server at origin has announced
// for it. An empty host and a port of 0 mean those of origin. So does a loopback host, if origin is elsewhere.
func CompleteAddr(announced, origin string) string {
	host, port, err := net.SplitHostPort(announced)
	originHost, originPort, originErr := net.SplitHostPort(origin)
	if err != nil || originErr != nil {
		return announced
	}
	if host == "" || isLoopback(host) && !isLoopback(originHost) {
		host = originHost
	}
	if port == "0" {
		port = originPort
	}
	return net.JoinHostPort(host, port)
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
