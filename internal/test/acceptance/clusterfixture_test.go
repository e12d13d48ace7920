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
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// voterSlots are the hash slots of a Locker with the default options. With three masters, voter i starts on master i.
var voterSlots = keyspace.VoterSlots(3, 0, 1)

// clusterTimeout allows for a failover followed by a quarantine on a loaded machine.
const clusterTimeout = 2 * hangTimeout

// clusterFixture combines a test with its Redis Cluster.
type clusterFixture struct {
	*fixture
	cluster *redlocktest.Cluster
	// servers lists the masters, followed by their replicas.
	servers []*redlocktest.ClusterServer
}

func newClusterFixture(t *testing.T, masters int, opts ...redlocktest.Option) *clusterFixture {
	t.Parallel()
	takeServerSlot(t)
	cluster := redlocktest.NewCluster(t, masters, opts...)
	return &clusterFixture{fixture: &fixture{T: t}, cluster: cluster, servers: cluster.Servers()}
}

// openWithQuery creates a Locker from the cluster's URL, followed by query.
func (t *clusterFixture) openWithQuery(query string, ttl time.Duration, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	return t.lockerFromURLs([]string{t.cluster.URL() + query}, ttl, opts...)
}

// openError returns the error of Open for the cluster's URL, followed by query.
func (t *clusterFixture) openError(query string, opts ...redlock.Option) error {
	return errOf(redlock.Open([]string{t.cluster.URL() + query}, testOptions(minuteTTL, opts...)...))
}

// lockerWithMasters creates a Locker with a fixed view of the cluster, in which masters[i] is the master of voter i. A
// nil master is unreachable. Such a Locker performs no roll calls and asks for no second opinion.
func (t *clusterFixture) lockerWithMasters(
	masters [3]*redlocktest.ClusterServer, clusterOptions redlock.ClusterOptions, ttl time.Duration,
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
	t.closeOnCleanup(client)
	return t.mustOpen(redlock.NewCluster(client, clusterOptions, testOptions(ttl)...))
}

// lockerReachingOnly creates a Locker that discovers the cluster as usual, but can connect only to the given servers.
// The first server is its seed.
func (t *clusterFixture) lockerReachingOnly(
	servers []*redlocktest.ClusterServer, clusterOptions redlock.ClusterOptions, ttl time.Duration,
) *redlock.Locker {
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
	t.closeOnCleanup(client)
	return t.mustOpen(redlock.NewCluster(client, clusterOptions, testOptions(ttl)...))
}

// addDocumentedUser creates the ACL user from docs/servers.md on all servers, and returns the cluster's URL with its
// credentials. If change is not nil, it is applied to the ACL SETUSER command.
func (t *clusterFixture) addDocumentedUser(change *strings.Replacer) (url string) {
	t.Helper()
	docs, err := os.ReadFile("../../../docs/servers.md")
	require.NoError(t, err)
	line := regexp.MustCompile(`ACL SETUSER locks \S+ \S+ resetchannels ~\{.*`).FindString(string(docs))
	if change != nil {
		line = change.Replace(line)
	}
	var command []any
	for word := range strings.FieldsSeq(line) {
		command = append(command, word)
	}
	t.runCommandOnCluster(command...)
	return strings.Replace(t.cluster.URL(), "://", "://locks:secret@", 1)
}

// assertNoACLDenials checks that the ACL log of every server is empty.
func (t *clusterFixture) assertNoACLDenials() {
	t.Helper()
	for _, s := range t.servers {
		denials, err := s.Client().ACLLog(t.ctx(), 1).Result()
		require.NoError(t, err)
		if len(denials) > 0 {
			t.Errorf("%s denied a command: %+v", s.Addr(), denials[0])
		}
	}
}

// epochOn returns the epoch that a server has for a voter. It is zero if there is none.
func (t *clusterFixture) epochOn(master *redlocktest.ClusterServer, voter int) protocol.EpochRecord {
	epochKey := keyspace.SlotTag(voterSlots[voter]) + keyspace.Epoch
	epoch, _ := protocol.ParseEpoch(master.Client().Get(t.ctx(), epochKey).Val())
	return epoch
}

// waitForVoter waits until a voter has caught up on the given master. A Locker must be open to drive the catch-up.
func (t *clusterFixture) waitForVoter(master *redlocktest.ClusterServer, voter int) {
	t.Helper()
	require.Eventually(t, clusterTimeout, "the voter has caught up", func() bool {
		epoch := t.epochOn(master, voter)
		identity := servercheck.InfoField(master.Client().Info(t.ctx(), "replication").Val(), "master_replid")
		return epoch.CaughtUp && epoch.Identity == identity
	})
}

// keysContaining returns the sorted keys on a master whose names contain text.
func (t *clusterFixture) keysContaining(master *redlocktest.ClusterServer, text string) []string {
	t.Helper()
	keys, err := master.Client().Keys(t.ctx(), "*").Result()
	require.NoError(t, err)
	slices.Sort(keys)
	return slices.DeleteFunc(keys, func(key string) bool { return !strings.Contains(key, text) })
}

// runCommandOnCluster sends a Redis command to every master and replica.
func (t *clusterFixture) runCommandOnCluster(args ...any) {
	t.Helper()
	for _, s := range t.servers {
		t.runCommand(s.Node, args...)
	}
}
