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
	_ "github.com/quorumlock/redlock/internal/test/racecrash" // It lets bubbles run under -race.
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestNumbersOfVoters(t *testing.T) {
	for _, c := range []struct {
		voters, groups     int
		clusterNodeTimeout time.Duration
		wantCount          int
		says               string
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
		if len(slots) != c.wantCount || !strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%+v: %d voters, %v", c, len(slots), err)
		}
		for _, slot := range slots {
			require.Equal(t, "has siblings", slot.HasSiblings, len(slots) > 1)
		}
	}
}

// listing returns a Cluster whose program lists the hash slots itself. Each dial fails with the address as its error.
func listing(ranges []redis.ClusterSlot, err error) Cluster {
	return FromOptions(&redis.ClusterOptions{
		NewClient:    redis.NewClient,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return ranges, err },
		Dialer:       func(_ context.Context, _, addr string) (net.Conn, error) { return nil, errors.New("dial " + addr) },
	}, timeout, false)
}

func servedBy(start, end int, addrs ...string) redis.ClusterSlot {
	r := redis.ClusterSlot{Start: start, End: end}
	for _, addr := range addrs {
		r.Nodes = append(r.Nodes, redis.ClusterNode{ID: addr, Addr: addr})
	}
	return r
}

func TestMasterOfEachHashSlot(t *testing.T) {
	c := listing([]redis.ClusterSlot{servedBy(10, 19, "b:1", "replica:1"), servedBy(0, 9, "a:1"), servedBy(20, 29)}, nil)
	for hashSlot, master := range map[int]string{0: "a:1", 9: "a:1", 10: "b:1", 19: "b:1", 20: "", 30: ""} {
		got, err := c.MasterOf(t.Context(), hashSlot)
		require.Equal(t, fmt.Sprint("master of ", hashSlot), got, master)
		require.Equal(t, fmt.Sprint("no master has ", hashSlot), errors.Is(err, errNoMaster), master == "")
	}
}

func TestFailoverClientDialsOnlyASingleMaster(t *testing.T) {
	for says, c := range map[string]Cluster{
		"dial master:1":                         listing([]redis.ClusterSlot{servedBy(0, 16383, "master:1", "replica:1")}, nil),
		"no Sentinel":                           listing(nil, errors.New("no Sentinel")),
		"did not report exactly one master: []": listing(nil, nil),
		"master: [{0 16383 []}]":                listing([]redis.ClusterSlot{servedBy(0, 16383)}, nil),
		"master: [{0 1 ":                        listing([]redis.ClusterSlot{servedBy(0, 1, "a:1"), servedBy(2, 16383, "b:1")}, nil),
	} {
		client := c.NewFailoverClient()
		_, err := client.Options().Dialer(t.Context(), "tcp", userclient.FailoverAddr)
		if !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("got %v, want %q", err, says)
		}
		_ = client.Close()
	}
}

func TestVoterIsNamedByItsSeedAndAsksOnlyAnnouncedMembers(t *testing.T) {
	for name, c := range map[string]Cluster{"seed:1/slot-7": new(network).cluster("seed:1", "other:1"), "cluster:6379/slot-7": listing(nil, nil)} {
		client, slot := c.NewVoter(driver.HashSlot{Number: 7})
		require.Equal(t, "name", client.Options().Addr, name)
		require.Equal(t, name+" has members", slot.Members != nil, c.ReadSlots == nil)
		_ = client.Close()
	}
}

func TestNewConnectionRunsOnConnectAndChecksItsCluster(t *testing.T) {
	errOfProgram := errors.New("the program's OnConnect has failed")
	for name, c := range map[string]struct {
		onConnectErr error
		masterReply  string
		says         string
	}{
		"the same cluster": {nil, allSlotsAt("master", "replica", "id"), "<nil>"},
		"another cluster":  {nil, allSlotsAt("master", "replica", "stranger"), errOtherCluster.Error()},
		"a refusal":        {nil, "-NOPERM no right\r\n", "NOPERM no right"},
		"OnConnect fails":  {errOfProgram, allSlotsAt("master", "replica", "id"), errOfProgram.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t)
			n.answers.Store("seed:1", allSlotsAt("master", "replica", "id"))
			n.answers.Store("master:1", c.masterReply)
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
			closeConnsWhenDone(t.Context(), client)
			require.Equal(t, name, fmt.Sprint(client.Ping(t.Context()).Err()), c.says)
		})
	}
}

func TestAnswerOfTheClusterServesSubscriptionsLongerThanRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := listing(nil, nil)
		questions := 0
		c.ReadSlots = func(context.Context) ([]redis.ClusterSlot, error) {
			questions++
			return []redis.ClusterSlot{servedBy(0, 16383, "master:1")}, nil
		}
		l := &locator{cluster: c}
		questionsAfter := func(ctx context.Context, pause time.Duration) int {
			time.Sleep(pause)
			_, err := l.dialMaster(ctx)
			require.Equal(t, "dial", fmt.Sprint(err), "dial master:1")
			return questions
		}
		subscription := driver.ForSubscription(t.Context())
		require.Equal(t, "the first dial", questionsAfter(t.Context(), 0), 1)
		require.Equal(t, "a request soon afterwards", questionsAfter(t.Context(), maxAnswerAge-1), 1)
		require.Equal(t, "a later request", questionsAfter(t.Context(), 2), 2)
		require.Equal(t, "a subscription", questionsAfter(subscription, maxAnswerAgeForSubscription-1), 2)
		require.Equal(t, "a later subscription", questionsAfter(subscription, 2), 3)
	})
}

func TestLocatorAsksEachServerOnceAndWaitsLongerForEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		var askedAt []time.Duration
		began := time.Now()
		c := n.cluster("a:1", "b:1", "c:1")
		newClient := c.NewClient
		asked := make(chan time.Duration, 10)
		c.NewClient = func(addr string) *redis.Client {
			n.answers.Store(addr, "")
			asked <- time.Since(began)
			return newClient(addr)
		}
		l := &locator{cluster: c, members: membersOf([]redis.ClusterSlot{servedBy(0, 1, "a:1", "d:1"), servedBy(2, 3, "a:1", "d:1")})}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(20*timeout, cancel)
		_, err := l.findMaster(ctx)
		require.Equal(t, "it fails", err != nil, true)
		for len(asked) > 0 {
			askedAt = append(askedAt, <-asked)
		}
		require.Equal(t, "times of the questions", fmt.Sprint(askedAt), "[0s 50ms 150ms 300ms]")
	})
}

func TestMemberNeedsToTellOnlyItsClusterAndItsTime(t *testing.T) {
	const refusal = "-NOPERM no right\r\n"
	for refused, wantFailure := range map[string]bool{"nothing": false, "info": false, "time": true, "nodes": true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t)
			n.answers.Store("member:1", "*0\r\n")
			n.otherReplies = map[string]string{"nodes": "+nodes\r\n", "time": "*2\r\n+7\r\n+0\r\n", "info": "+info\r\n"}
			n.otherReplies[refused] = refusal
			l := &locator{cluster: n.cluster()}
			reply, err := l.Ask(t.Context(), driver.Member{ID: "id", Addr: "member:1"})
			require.Equal(t, "it fails without "+refused, err != nil, wantFailure)
			if !wantFailure {
				require.Equal(t, "nodes", reply.ClusterNodes, "nodes")
				require.Equal(t, "time", reply.Now.Unix(), 7)
			}
		})
	}
}

func TestVoterReportsWhyNoSeedHasNamedItsMaster(t *testing.T) {
	for reply, says := range map[string]string{"down": "seed:1 is down", "-NOAUTH log in\r\n": "NOAUTH log in", "*0\r\n": "seed:1: the hash slot is not assigned"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t)
			if reply != "down" {
				n.answers.Store("seed:1", reply)
			}
			client := n.cluster("seed:1").NewSlotClient(0)
			defer client.Close()
			if err := client.Ping(t.Context()).Err(); !strings.Contains(fmt.Sprint(err), says) {
				t.Errorf("got %v, want %q", err, says)
			}
		})
	}
}

func TestMasterWithoutAHostIsAtThatOfTheSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		n.answers.Store("seed:2", allSlotsAt("", "replica", "id"))
		wantMaster(t, &locator{cluster: n.cluster("seed:2")}, "seed:1")
	})
}

func TestQuestionToAMemberThatHangsEndsWithItsContext(t *testing.T) {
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
			n := newNetwork(t)
			n.answers.Store("member:1", "")
			ctx, cancel := newContext(t.Context())
			defer cancel()
			began := time.Now()
			_, err := (&locator{cluster: n.cluster()}).Ask(ctx, driver.Member{ID: "id", Addr: "member:1"})
			require.Equal(t, "it fails after a "+name, err != nil, true)
			require.Equal(t, "the wait for a "+name, time.Since(began), timeout)
		})
	}
}

func TestOptionsOfAnOrdinaryClusterFollowNoSentinel(t *testing.T) {
	require.Equal(t, "without ClusterSlots", FollowsSentinel(new(redis.ClusterOptions)), false)
	require.Equal(t, "with the program's own", FollowsSentinel(&redis.ClusterOptions{ClusterSlots: listing(nil, nil).ReadSlots}), false)
}

func TestCreatingAClientSendsNoDNSQuery(t *testing.T) {
	servers := FromOptions(&redis.ClusterOptions{NewClient: redis.NewClient}, time.Second, false)
	if queries := nodns.CountQueries(func() { _ = servers.NewClient("redis.invalid:1").Close() }); queries > 0 {
		t.Errorf("go-redis %s: %d DNS queries", redis.Version(), queries)
	}
}
