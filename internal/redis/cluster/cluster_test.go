package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestNumbersOfVoters(t *testing.T) {
	for _, c := range []struct {
		voters, groups     int
		clusterNodeTimeout time.Duration
		wantCount          int
		wantErr            string
	}{
		{0, 1, 0, DefaultVoters, "<nil>"},
		{1, 100, time.Second, 1, "<nil>"},
		{2, 1, 0, 2, "<nil>"},
		{100, 1, 0, 100, "<nil>"},
		{-1, 1, 0, 0, "-1 voters: must be between 1 and 100"},
		{101, 1, 0, 0, "101 voters: must be between 1 and 100"},
		{1, 101, 0, 0, "101 groups of 1 voters"},
		{3, 1, -1, 0, "must be positive"},
	} {
		slots, err := Voters(c.voters, 0, c.groups, c.clusterNodeTimeout)
		if len(slots) != c.wantCount || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%+v: %d voters, %v", c, len(slots), err)
		}
		for _, slot := range slots {
			require.Equal(t, "has siblings", slot.HasSiblings, len(slots) > 1)
		}
	}
}

// clusterWithSlots returns a Cluster whose ClusterSlots callback returns ranges and err. Every dial fails with the
// error "dial ADDR".
func clusterWithSlots(ranges []redis.ClusterSlot, err error) Cluster {
	return FromOptions(&redis.ClusterOptions{
		NewClient:    redis.NewClient,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return ranges, err },
		Dialer:       func(_ context.Context, _, addr string) (net.Conn, error) { return nil, errors.New("dial " + addr) },
	}, timeout, false)
}

func slotRange(start, end int, addrs ...string) redis.ClusterSlot {
	r := redis.ClusterSlot{Start: start, End: end}
	for _, addr := range addrs {
		r.Nodes = append(r.Nodes, redis.ClusterNode{ID: addr, Addr: addr})
	}
	return r
}

func TestMasterOfEachHashSlot(t *testing.T) {
	c := clusterWithSlots([]redis.ClusterSlot{slotRange(10, 19, "b:1", "replica:1"), slotRange(0, 9, "a:1"), slotRange(20, 29)}, nil)
	for hashSlot, master := range map[int]string{0: "a:1", 9: "a:1", 10: "b:1", 19: "b:1", 20: "", 30: ""} {
		got, err := c.MasterOf(t.Context(), hashSlot)
		require.Equal(t, fmt.Sprint("master of ", hashSlot), got, master)
		require.Equal(t, fmt.Sprint("no master has ", hashSlot), errors.Is(err, errNoMaster), master == "")
	}
}

// Each map key is a substring of the expected error. All dials fail here, so "dial master:1" shows that the right
// address was dialled.
func TestFailoverClientDialsOnlyASingleMaster(t *testing.T) {
	for wantErr, c := range map[string]Cluster{
		"dial master:1":                         clusterWithSlots([]redis.ClusterSlot{slotRange(0, 16383, "master:1", "replica:1")}, nil),
		"no Sentinel":                           clusterWithSlots(nil, errors.New("no Sentinel")),
		"did not report exactly one master: []": clusterWithSlots(nil, nil),
		"master: [{0 16383 []}]":                clusterWithSlots([]redis.ClusterSlot{slotRange(0, 16383)}, nil),
		"master: [{0 1 ":                        clusterWithSlots([]redis.ClusterSlot{slotRange(0, 1, "a:1"), slotRange(2, 16383, "b:1")}, nil),
	} {
		client := c.NewFailoverClient()
		_, err := client.Options().Dialer(t.Context(), "tcp", userclient.FailoverAddr)
		if !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Errorf("got %v, want %q", err, wantErr)
		}
		_ = client.Close()
	}
}

// Each map key is the expected name. A voter can query other cluster members only if it discovers them through seeds.
// The second cluster has a ClusterSlots callback instead, and so gets a placeholder name.
func TestVoterIsNamedByItsSeedAndAsksOnlyAnnouncedMembers(t *testing.T) {
	for name, c := range map[string]Cluster{"seed:1/slot-7": new(fakeNetwork).cluster("seed:1", "other:1"), "cluster:6379/slot-7": clusterWithSlots(nil, nil)} {
		client, slot := c.NewVoter(driver.HashSlot{Number: 7})
		require.Equal(t, "name", client.Options().Addr, name)
		require.Equal(t, name+" has members", slot.Members != nil, c.ReadSlots == nil)
		_ = client.Close()
	}
}

// The seed reports a master with the node ID "id". If the server at that address reports only unknown IDs ("stranger"),
// it belongs to another cluster.
func TestNewConnectionRunsOnConnectAndChecksItsCluster(t *testing.T) {
	errOnConnect := errors.New("the application's OnConnect has failed")
	for name, c := range map[string]struct {
		onConnectErr error
		masterReply  string
		wantErr      string
	}{
		"the same cluster": {nil, clusterSlotsReply("master", "replica", "id"), "<nil>"},
		"another cluster":  {nil, clusterSlotsReply("master", "replica", "stranger"), errOtherCluster.Error()},
		"a refusal":        {nil, "-NOPERM no right\r\n", "NOPERM no right"},
		"OnConnect fails":  {errOnConnect, clusterSlotsReply("master", "replica", "id"), errOnConnect.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeNetwork(t)
			n.slotsReplies.Store("seed:1", clusterSlotsReply("master", "replica", "id"))
			n.slotsReplies.Store("master:1", c.masterReply)
			isFirst := true
			onConnect := func(context.Context, *redis.Conn) error {
				if isFirst { // This is the connection that asks the seed.
					isFirst = false
					return nil
				}
				return c.onConnectErr
			}
			options := &redis.ClusterOptions{Addrs: []string{"seed:1"}, Dialer: n.dial, NewClient: n.newClient, OnConnect: onConnect}
			client := FromOptions(options, timeout, false).NewSlotClient(0)
			defer client.Close()
			// A Locker connects through package goredis, which closes the sockets that go-redis 9.19 to 9.22 leak.
			closeConnsAfterTest(t, client)
			require.Equal(t, name, fmt.Sprint(client.Ping(t.Context()).Err()), c.wantErr)
		})
	}
}

func closeConnsAfterTest(t *testing.T, client *redis.Client) {
	dial := client.Options().Dialer
	client.Options().Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err == nil {
			context.AfterFunc(t.Context(), func() { _ = conn.Close() })
		}
		return conn, err
	}
}

func TestMasterAddressIsCachedLongerForSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterWithSlots(nil, nil)
		queries := 0
		c.ReadSlots = func(context.Context) ([]redis.ClusterSlot, error) {
			queries++
			return []redis.ClusterSlot{slotRange(0, 16383, "master:1")}, nil
		}
		l := &locator{cluster: c}
		queriesAfter := func(ctx context.Context, pause time.Duration) int {
			time.Sleep(pause)
			_, err := l.dialMaster(ctx)
			require.Equal(t, "dial", fmt.Sprint(err), "dial master:1")
			return queries
		}
		subscription := driver.ForSubscription(t.Context())
		require.Equal(t, "the first dial", queriesAfter(t.Context(), 0), 1)
		require.Equal(t, "a request soon afterwards", queriesAfter(t.Context(), maxAnswerAge-1), 1)
		require.Equal(t, "a later request", queriesAfter(t.Context(), 2), 2)
		require.Equal(t, "a subscription", queriesAfter(subscription, maxAnswerAgeForSubscription-1), 2)
		require.Equal(t, "a later subscription", queriesAfter(subscription, 2), 3)
	})
}

// None of the four servers replies. The locator queries them one at a time, with a growing delay in between. Each
// pending query adds half of the 100 ms timeout to that delay.
func TestLocatorAsksEachServerOnceAndWaitsLongerForEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNetwork(t)
		var askedAt []time.Duration
		began := time.Now()
		c := n.cluster("a:1", "b:1", "c:1")
		newClient := c.NewClient
		asked := make(chan time.Duration, 10)
		c.NewClient = func(addr string) *redis.Client {
			n.slotsReplies.Store(addr, noReply)
			asked <- time.Since(began)
			return newClient(addr)
		}
		l := &locator{cluster: c, members: membersOf([]redis.ClusterSlot{slotRange(0, 1, "a:1", "d:1"), slotRange(2, 3, "a:1", "d:1")})}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(20*timeout, cancel)
		_, err := l.findMaster(ctx)
		require.Equal(t, "findMaster fails", err != nil, true)
		for len(asked) > 0 {
			askedAt = append(askedAt, <-asked)
		}
		require.Equal(t, "query times", fmt.Sprint(askedAt), "[0s 50ms 150ms 300ms]")
	})
}

func TestAskRequiresOnlyClusterNodesAndTime(t *testing.T) {
	const refusal = "-NOPERM no right\r\n"
	for refused, wantFailure := range map[string]bool{"nothing": false, "info": false, "time": true, "nodes": true} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeNetwork(t)
			n.slotsReplies.Store("member:1", "*0\r\n")
			n.otherReplies = map[string]string{"nodes": "+nodes\r\n", "time": "*2\r\n+7\r\n+0\r\n", "info": "+info\r\n"}
			n.otherReplies[refused] = refusal
			l := &locator{cluster: n.cluster()}
			reply, err := l.Ask(t.Context(), driver.Member{ID: "id", Addr: "member:1"})
			require.Equal(t, "Ask fails without "+refused, err != nil, wantFailure)
			if !wantFailure {
				require.Equal(t, "nodes", reply.ClusterNodes, "nodes")
				require.Equal(t, "time", reply.Now.Unix(), 7)
			}
		})
	}
}

func TestVoterReportsWhyNoSeedHasNamedItsMaster(t *testing.T) {
	for reply, wantErr := range map[string]string{"down": "seed:1 is down", "-NOAUTH log in\r\n": "NOAUTH log in", "*0\r\n": "seed:1: the hash slot is not assigned"} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeNetwork(t)
			if reply != "down" {
				n.slotsReplies.Store("seed:1", reply)
			}
			client := n.cluster("seed:1").NewSlotClient(0)
			defer client.Close()
			if err := client.Ping(t.Context()).Err(); !strings.Contains(fmt.Sprint(err), wantErr) {
				t.Errorf("got %v, want %q", err, wantErr)
			}
		})
	}
}

// The seed listens on port 2, and its CLUSTER SLOTS reply lists a master with an empty host and port 1. The locator
// must combine the seed's host with the master's port.
func TestMasterWithoutAHostUsesTheSeedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const masterHost, replicaHost, masterID = "", "replica", "id"
		n := newFakeNetwork(t)
		n.slotsReplies.Store("seed:2", clusterSlotsReply(masterHost, replicaHost, masterID))
		requireMaster(t, &locator{cluster: n.cluster("seed:2")}, "seed:1")
	})
}

func TestAskOfAnUnresponsiveMemberHonoursItsContext(t *testing.T) {
	for name, newContext := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"cancellation": func(parent context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(parent)
			time.AfterFunc(timeout, cancel)
			return ctx, cancel
		},
		"passive deadline": func(parent context.Context) (context.Context, context.CancelFunc) {
			return driver.WithPassiveDeadline(parent, time.Now().Add(timeout)), func() {}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeNetwork(t)
			n.slotsReplies.Store("member:1", noReply)
			ctx, cancel := newContext(t.Context())
			defer cancel()
			began := time.Now()
			_, err := (&locator{cluster: n.cluster()}).Ask(ctx, driver.Member{ID: "id", Addr: "member:1"})
			require.Equal(t, "Ask fails after a "+name, err != nil, true)
			require.Equal(t, "the wait for a "+name, time.Since(began), timeout)
		})
	}
}

func TestOptionsOfAnOrdinaryClusterFollowNoSentinel(t *testing.T) {
	require.Equal(t, "without ClusterSlots", FollowsSentinel(new(redis.ClusterOptions)), false)
	require.Equal(t, "with the application's ClusterSlots", FollowsSentinel(&redis.ClusterOptions{ClusterSlots: clusterWithSlots(nil, nil).ReadSlots}), false)
}

func TestCreatingAClientSendsNoDNSQuery(t *testing.T) {
	servers := FromOptions(&redis.ClusterOptions{NewClient: redis.NewClient}, time.Second, false)
	if queries := nodns.CountQueries(func() { _ = servers.NewClient("redis.invalid:1").Close() }); queries > 0 {
		t.Errorf("go-redis %s: %d DNS queries", redis.Version(), queries)
	}
}
