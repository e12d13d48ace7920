package acceptance_test

import (
	"context"
	"errors"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// voterSlots are the hash slots of a Locker with the default options. Voter i begins on master i of three.
var voterSlots = keyspace.VoterSlots(3, 0, 1)

// clusterBed is a test and its Redis Cluster.
type clusterBed struct {
	*bed
	cluster *redlocktest.Cluster
	// servers has the masters, and then the replica of each.
	servers []*redlocktest.ClusterServer
}

func newClusterBed(t *testing.T, masters int, opts ...redlocktest.Option) *clusterBed {
	t.Parallel()
	takeServerSlot(t)
	cluster := redlocktest.NewCluster(t, masters, opts...)
	return &clusterBed{bed: &bed{T: t}, cluster: cluster, servers: cluster.Servers()}
}

// open makes a Locker from the cluster's URL, followed by query.
func (t *clusterBed) open(query string, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.lockerAt([]string{t.cluster.URL() + query}, ttl, opts...)
}

// refusal returns the error of Open for the cluster's URL, followed by query.
func (t *clusterBed) refusal(query string, opts ...redlock.Option) error {
	return errOf(redlock.Open([]string{t.cluster.URL() + query}, patient(long, opts)...))
}

// partitioned makes a Locker that reaches only some servers, and takes masters[i] for the master of voter i. A nil
// master is out of reach.
func (t *clusterBed) partitioned(
	masters [3]*redlocktest.ClusterServer, claimed redlock.ClusterOptions, ttl time.Duration,
) *redlock.Locker {
	t.Helper()
	const unreachable = "unreachable:1"
	options := t.cluster.Options()
	options.ClusterSlots = func(context.Context) (ranges []redis.ClusterSlot, _ error) {
		for i, master := range masters {
			addr := unreachable
			if master != nil {
				addr = master.Addr()
			}
			ranges = append(ranges, redis.ClusterSlot{Start: voterSlots[i], End: voterSlots[i], Nodes: []redis.ClusterNode{{Addr: addr}}})
		}
		return ranges, nil
	}
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == unreachable {
			return nil, errors.New("no route to the master")
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	client := redis.NewClusterClient(options)
	t.owned(client)
	return t.closing(redlock.NewCluster(client, claimed, patient(ttl, nil)...))
}

// reaching makes a Locker that asks the cluster for its masters and members, and can connect only to these servers.
// The first is its seed.
func (t *clusterBed) reaching(servers []*redlocktest.ClusterServer, claimed redlock.ClusterOptions, ttl time.Duration) *redlock.Locker {
	t.Helper()
	options := t.cluster.Options()
	options.Addrs = []string{servers[0].Addr()}
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !slices.ContainsFunc(servers, func(s *redlocktest.ClusterServer) bool { return s.Addr() == addr }) {
			return nil, errors.New("no route to the server")
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	client := redis.NewClusterClient(options)
	t.owned(client)
	return t.closing(redlock.NewCluster(client, claimed, patient(ttl, nil)...))
}

// addDocumentedUser gives all servers the user of docs/servers.md, and returns the cluster's URL with its login. change
// may be nil.
func (t *clusterBed) addDocumentedUser(change *strings.Replacer) (url string) {
	t.Helper()
	docs, err := os.ReadFile("../../../docs/servers.md")
	t.ok(err)
	line := regexp.MustCompile(`ACL SETUSER locks \S+ \S+ ~\{.*`).FindString(string(docs))
	if change != nil {
		line = change.Replace(line)
	}
	var command []any
	for word := range strings.FieldsSeq(line) {
		command = append(command, word)
	}
	t.doOnAll(command...)
	return strings.Replace(t.cluster.URL(), "://", "://locks:secret@", 1)
}

// wantNoDenials fails if any server has refused a command for lack of a right.
func (t *clusterBed) wantNoDenials() {
	t.Helper()
	for _, s := range t.servers {
		denials, err := s.Client().ACLLog(t.ctx(), 1).Result()
		t.ok(err)
		if len(denials) > 0 {
			t.Errorf("%s has denied something: %+v", s.Addr(), denials[0])
		}
	}
}

// epochOn returns the epoch that a server has for a voter. It is zero if there is none.
func (t *clusterBed) epochOn(master *redlocktest.ClusterServer, voter int) protocol.EpochRecord {
	epochKey := keyspace.SlotTag(voterSlots[voter]) + keyspace.Epoch
	epoch, _ := protocol.ParseEpoch(master.Client().Get(t.ctx(), epochKey).Val())
	return epoch
}

// awaitVote waits until a voter has caught up on this master. Some Locker must be open to bring that about.
func (t *clusterBed) awaitVote(master *redlocktest.ClusterServer, voter int) {
	t.Helper()
	t.await("the voter has caught up", func() bool {
		epoch := t.epochOn(master, voter)
		identity := servercheck.InfoField(master.Client().Info(t.ctx(), "replication").Val(), "master_replid")
		return epoch.CaughtUp && epoch.Identity == identity
	})
}

// await is eventually with time for a failover and a quarantine on a busy machine.
func (t *clusterBed) await(what string, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > 2*guard {
			t.Fatal("waited in vain until", what)
		}
	}
}

// keysOn returns the sorted keys of a master that contain a text.
func (t *clusterBed) keysOn(master *redlocktest.ClusterServer, text string) []string {
	t.Helper()
	keys, err := master.Client().Keys(t.ctx(), "*").Result()
	t.ok(err)
	slices.Sort(keys)
	return slices.DeleteFunc(keys, func(key string) bool { return !strings.Contains(key, text) })
}

// doOnAll runs a command of an operator on every server.
func (t *clusterBed) doOnAll(words ...any) {
	t.Helper()
	for _, s := range t.servers {
		t.do(s.Node, words...)
	}
}
