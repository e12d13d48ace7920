package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlocktest"
)

// Several keys, all or none.

// all makes a request for these keys, each with the value key=who.
func all(who string, token uint64, keys ...string) Request {
	req := Request{Op: AcquireAll, TTL: fleetTTL, Token: token}
	for _, k := range keys {
		req.All = append(req.All, Entry{k, k + "=" + who})
	}
	return req
}

// holders are the values of the keys, without the key.
func holders(t *testing.T, n *redlocktest.Node, keys ...string) string {
	t.Helper()
	var who []string
	for _, k := range keys {
		who = append(who, strings.TrimPrefix(stored(t, n, k), k+"="))
	}
	return strings.Join(who, ",")
}

// All keys are taken or none, whichever of them is held.
func TestAcquireAll(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		keys := []string{"a", "b", "c"}
		all := func(who string, token uint64, keys ...string) Request {
			req := all(who, token, keys...)
			req.TTL = time.Minute
			return req
		}
		bare, full := ruled(t, k, n, Rules{}), vouched(t, k, n, time.Minute)
		for _, r := range []*Redis{bare, full} {
			for i, key := range keys {
				do(t, n, "SET", key, "somebody", "PX", 60000)
				reply := vote(t, r, all("us", 0, keys...), quorum.Refused)
				if reply.Key != key || reply.Holder != "somebody" || reply.Left <= 0 || reply.Left > time.Minute {
					t.Errorf("%+v", reply)
				}
				wanted := make([]string, len(keys))
				wanted[i] = "somebody"
				want(t, "holders", holders(t, n, keys...), strings.Join(wanted, ","))
				do(t, n, "DEL", key)
			}
			vote(t, r, all("us", 0, keys...), quorum.Granted)
			want(t, "holders", holders(t, n, keys...), "us,us,us")
			for _, key := range keys {
				if left := pttl(t, n, key); left <= 0 || left > time.Minute {
					t.Errorf("%s lives %v", key, left)
				}
			}
			// The request is repeated after a lost reply (R6), and some keys have changed
			// since.
			do(t, n, "DEL", "b")
			vote(t, r, all("us", 0, keys...), quorum.Granted)
			want(t, "holders", holders(t, n, keys...), "us,us,us")
			want(t, "key", vote(t, r, all("them", 0, "z", "b"), quorum.Refused).Key, "b")
			want(t, "holders", holders(t, n, "z"), "")
			do(t, n, "SCRIPT", "FLUSH")
			for _, key := range keys {
				vote(t, r, extend(key, key+"=us", time.Second), quorum.Granted)
				vote(t, r, release(key, key+"=us", time.Second), quorum.Granted)
			}
			nothingPending(t, r)
		}
	})
}

// A key of another type is left alone, and the error names it.
func TestAcquireAllOfAnotherType(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, _ kind, r *Redis, n *redlocktest.Node) {
		do(t, n, "RPUSH", "list", "x")
		faulty(t, r, all("us", 0, "a", "list", "b"), true, "WRONGTYPE", "(list)")
		want(t, "holders", holders(t, n, "a", "b"), ",")
		want(t, "type", do(t, n, "TYPE", "list"), any("list"))
	})
}

// R9: no key is taken on a node that may not vote.
func TestAcquireAllIsGuarded(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := guarded(t, k, n, fleetTTL)
		if err := r.Check(plain(t)); err != nil {
			t.Fatal(err)
		}
		reply := vote(t, r, all("us", 0, "a", "b"), quorum.Unknown)
		if !errors.Is(reply.Err, errNew) && !errors.Is(reply.Err, ErrQuarantine) {
			t.Errorf("%v", reply.Err)
		}
		long := all("us", 0, "a", "b")
		long.TTL = 2 * fleetTTL
		if reply := vote(t, r, long, quorum.Unknown); !errors.Is(reply.Err, ErrConfig) {
			t.Errorf("a TTL above MaxTTL: %v", reply.Err)
		}
		eventually(t, "it is behind", func() bool { return ask(t, r, all("us", 0, "a", "b")).Behind })
		want(t, "holders", holders(t, n, "a", "b"), ",")
	})
}

// R10: the keys share one token. It is above all earlier ones of any of the names, also
// if names share a counter.
func TestAcquireAllTokens(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := vouched(t, k, n, time.Minute)
		keys := sharing(20)
		free := func() {
			for _, key := range keys {
				do(t, n, "DEL", key)
			}
		}
		proposal := nodeTime(t, n)
		token := vote(t, r, all("us", proposal, keys...), quorum.Granted).Token
		want(t, "token", token, proposal)
		for i, raised := range []string{keys[0], keys[len(keys)-1], keys[7]} {
			free()
			do(t, n, "ZADD", CountersKey, token+100, Counter(raised))
			// Above the counters of the others, or of none.
			proposal := token + 50*uint64(i%2)
			next := vote(t, r, all("us", proposal, keys...), quorum.Granted).Token
			want(t, fmt.Sprint("token, ", i), next, token+101)
			token = next
			for _, key := range keys {
				score, err := n.Client().ZScore(plain(t), CountersKey, Counter(key)).Result()
				if err != nil || uint64(score) != token {
					t.Fatalf("counter of %s: %v, %v", key, score, err)
				}
			}
		}
		free()
		ahead := vote(t, r, all("us", proposal+1e12, keys...), quorum.Granted).Token
		if now := nodeTime(t, n); ahead <= token || ahead > now+60_000_000 {
			t.Errorf("token %d of a proposal far ahead, at %d", ahead, now)
		}
	})
}

// sharing returns n keys. The last one has the counter of the first.
func sharing(n int) []string {
	keys := []string{"k0"}
	for i := 1; ; i++ {
		key := fmt.Sprintf("k%d", i)
		same := Counter(key) == Counter(keys[0])
		if same || len(keys) < n-1 {
			keys = append(keys, key)
		}
		if same {
			return keys
		}
	}
}

// R10: above the floor too.
func TestAcquireAllAboveTheFloor(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, k kind, _ *Redis, n *redlocktest.Node) {
		r := guarded(t, k, n, time.Minute)
		survey := vote(t, r, Request{Op: Survey, Other: "*"}, quorum.Granted)
		floor := nodeTime(t, n) + 3e7
		vote(t, r, Request{Op: Vouch, Other: survey.Identity, Token: floor}, quorum.Granted)
		want(t, "token", vote(t, r, all("us", floor-5, "a", "b"), quorum.Granted).Token, floor+1)
	})
}

// R5: each key is released by itself. A request that was withdrawn was never sent.
func TestReleaseWithdrawsAcquireAll(t *testing.T) {
	t.Parallel()
	busy(t, func(t *testing.T, r *Redis, n *redlocktest.Node, wire *tap, first <-chan Reply) {
		acquired := send(t, r, all("us", 0, "a", "b"))
		released := vote(t, r, release("b", "b=us", ttl), quorum.Granted)
		want(t, "release sent", released.Sent, false)
		reply := await(t, acquired)
		if reply.Sent || !errors.Is(reply.Err, ErrWithdrawn) {
			t.Errorf("%+v", reply)
		}
		await(t, first)
		vote(t, r, release("a", "a=us", ttl), quorum.Refused)
		want(t, "acquires", wire.count(AcquireAll), 0)
		nothingPending(t, r)
	})
}

// A request that was not answered may still arrive. So the release of each key is
// repeated until it cannot.
func TestLateAcquireAllIsDeleted(t *testing.T) {
	t.Parallel()
	for _, lands := range []time.Duration{0, 300, 3000, 9999} {
		inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
			vote(t, r, Request{Op: Inspect, Key: "k"}, quorum.Refused)
			n.Cut()
			req := all("us", 0, "a", "b", "c")
			req.TTL = lease
			want(t, "sent", vote(t, r, req, quorum.Unknown).Sent, true)
			n.Mend()
			for _, e := range req.All {
				vote(t, r, release(e.Key, e.Value, lease), quorum.Refused)
			}
			time.Sleep(lands * time.Millisecond)
			for _, e := range req.All {
				do(t, n, "SET", e.Key, e.Value, "PX", lease.Milliseconds())
			}
			time.Sleep(lastRetry)
			want(t, "holders", holders(t, n, "a", "b", "c"), ",,")
			time.Sleep(2 * lease)
			nothingPending(t, r)
		})
	}
}

// The same if the request was sent twice, and the first was answered.
func TestLateRepeatOfAcquireAll(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, r *Redis, n *redlocktest.Node) {
		vote(t, r, all("us", 0, "warm"), quorum.Granted) // the script is known
		req := all("us", 0, "a", "b")
		req.TTL = lease
		n.Delay(20 * time.Millisecond)
		first := send(t, r, req)
		synctest.Wait()
		second := send(t, r, req)
		want(t, "first", await(t, first).Vote, quorum.Granted)
		n.Cut()
		want(t, "second", await(t, second).Sent, true)
		n.Mend()
		n.Delay(0)
		for _, e := range req.All {
			vote(t, r, release(e.Key, e.Value, lease), quorum.Granted)
		}
		time.Sleep(time.Second)
		do(t, n, "SET", "a", "a=us", "PX", lease.Milliseconds())
		time.Sleep(lastRetry)
		want(t, "holders", holders(t, n, "a", "b"), ",")
		time.Sleep(2 * lease)
		nothingPending(t, r)
	})
}

// The request keeps its place behind others in a batch.
func TestAcquireAllInABatch(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, _ kind, r *Redis, n *redlocktest.Node) {
		replies := together(t, r,
			acquire("a", "x", ttl), all("us", 0, "a", "b"), Request{Op: Force, Key: "a"}, all("us", 0, "a", "b"), acquire("b", "x", ttl))
		var votes []quorum.Vote
		for _, ch := range replies {
			votes = append(votes, await(t, ch).Vote)
		}
		const g, no = quorum.Granted, quorum.Refused
		if !slices.Equal(votes, []quorum.Vote{g, no, g, g, no}) {
			t.Errorf("%v", votes)
		}
		want(t, "holders", holders(t, n, "a", "b"), "us,us")
	})
}

// Keys in different slots of a Cluster are refused, and none is taken.
func TestAcquireAllInACluster(t *testing.T) {
	t.Parallel()
	fleet := clustered(t, 2)
	a, b := fleet.Node(0), fleet.Node(1)
	slots(t, a, 0, 8191)
	slots(t, b, 8192, 16383)
	host, port, _ := strings.Cut(b.Addr(), ":")
	do(t, a, "CLUSTER", "MEET", host, port)
	healthy(t, a)
	healthy(t, b)
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{a.Addr(), b.Addr()}})
	t.Cleanup(func() { _ = client.Close() })
	r := open(t, client, ample)
	eventually(t, "it votes", func() bool { return ask(t, r, acquire("bar", "x", ttl)).Vote == quorum.Granted })
	vote(t, r, release("bar", "x", ttl), quorum.Granted)

	for _, keys := range [][]string{{"foo", "bar"}, {"bar", "foo"}, {"{x}1", "{x}2", "bar"}} {
		faulty(t, r, all("us", 0, keys...), true, "CROSSSLOT", "{tag}")
		if left := fleet.Keys("*"); len(left) > 0 {
			t.Fatalf("%v: left %v", keys, left)
		}
	}
	same := []string{"{x}1", "{x}2", "{x}3"}
	vote(t, r, all("us", 0, same...), quorum.Granted)
	want(t, "keys", len(fleet.Keys("{x}*")), 3)
	for _, key := range same {
		vote(t, r, release(key, key+"=us", ttl), quorum.Granted)
	}
	want(t, "keys", len(fleet.Keys("*")), 0)
}
