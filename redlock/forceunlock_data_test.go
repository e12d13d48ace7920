package redlock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// lockShapedValue has the format of the values that this library writes.
const lockShapedValue = "0123456789a0123456789a0123456789a01234:precious"

func TestForceUnlockKeepsStringsThatItDidNotWrite(t *testing.T) {
	type record struct {
		value string
		ttl   time.Duration
	}
	forEachCase(t, embeddedNodes(3), map[string]record{
		"a record":                       {"precious", noExpiry},
		"a session":                      {"precious", time.Hour},
		"an empty string":                {"", noExpiry},
		"a text with a value's length":   {"precious precious precious precious 38", time.Hour},
		"a record that resembles a lock": {lockShapedValue, noExpiry},
		"a tagged UUID":                  {"u_3f2504e0-4f89-11d3-9a0c-0305e82c3301", time.Hour},
		"a tagged UUID with data":        {"c_3F2504E0-4F89-11D3-9A0C-0305E82C3301:precious", time.Hour},
		"a tagged hash":                  {"order_3f2504e04f8911d39a0c0305e82c3301", time.Hour},
		"a marker without an expiry":     {protocol.ReadersMarker, noExpiry},
	}, func(c *client, r record) {
		for _, s := range c.servers[:2] {
			s.put("x", r.value, r.ttl)
		}
		err := c.ForceUnlock(background, "x")
		c.assertEqual("records", c.countServersWithKey("x"), 2)
		c.assertErrorIs(err, redlock.ErrHeld)
		text := err.Error()
		c.assertTrue(strings.Contains(text, `did not write (lock "x"): found on 2 of 3 nodes`), "%s", text)
		c.assertTrue(strings.Contains(text, "Release") && !strings.Contains(text, "precious"), "%s", text)
	})
}

func TestForceUnlockKeepsKeysOfOtherTypes(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string][]any{
		"hash":       {"HSET", "x", "field", "precious"},
		"list":       {"RPUSH", "x", "precious"},
		"set":        {"SADD", "x", "precious"},
		"sorted set": {"ZADD", "x", 1, "precious"},
	}, func(c *client, write []any) {
		for i := range c.servers {
			c.assertNoError(c.redisOf(i).Do(background, write...).Err())
		}
		c.assertErrorIs(c.ForceUnlock(background, "x"), redlock.ErrWrongType, redlock.ErrNoQuorum)
		c.assertEqual("records", c.countServersWithKey("x"), 3)
	})
}

func TestForceUnlockFreesALockDespiteARecordOnAMinority(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]acquireFunc{"writer": tryLock, "reader": tryRLock}, func(c *client, acquire acquireFunc) {
		c.plantForeignLock(time.Hour, node0)
		c.mustAcquire(acquire)
		c.assertNoError(c.ForceUnlock(background, "x"))
		c.assertNoOwnKeys()
		c.assertEqual("records", c.nodesWithValue(foreignValue), "[0]")

		// A record without a lock suggests that the key prefix is missing, and that the real lock is still held.
		c.assertErrorIs(c.ForceUnlock(background, "x"), redlock.ErrHeld)

		// The only node that answers without a record is no majority.
		c.servers[node2].put("x", lockShapedValue, time.Hour)
		c.applyToServers((*redlocktest.Node).Kill, node1)
		c.assertErrorIs(c.ForceUnlock(background, "x"), redlock.ErrHeld)
	})
}

// A permit in any slot shows that the name is right.
func TestSemaphoreForceUnlockToleratesARecordOnAMinority(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		semaphore := c.Semaphore("x", 2)
		slots, err := semaphore.Inspect(background)
		c.assertNoError(err)
		c.servers[node0].put(slots[0].Name, foreignValue, time.Hour)
		c.assertErrorIs(semaphore.ForceUnlock(background), redlock.ErrHeld)

		for _, s := range c.servers {
			s.put(slots[1].Name, lockShapedValue, time.Hour)
		}
		c.assertNoError(semaphore.ForceUnlock(background))
	})
}

// A catch-up that finds a foreign value in the key of a long lock moves both values into a barrier.
func TestForceUnlockKeepsAForeignValueInABarrier(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		server := c.redisOf(node0)
		expiry := float64(time.Now().Add(time.Hour).UnixMilli())
		c.servers[node0].put("x", protocol.BarrierMarker, time.Hour)
		server.ZAdd(background, keyspace.Readers("x"), redis.Z{Score: expiry, Member: foreignValue}, redis.Z{Score: expiry, Member: lockShapedValue})
		c.assertErrorIs(c.ForceUnlock(background, "x"), redlock.ErrHeld)
		c.assertEqual("values", server.ZRange(background, keyspace.Readers("x"), 0, -1).Val(), []string{foreignValue})

		c.assertNoError(c.Release(background, "x", foreignValue))
		c.assertEqual("keys", c.countServersWithKey("x"), 0)
	})
}

// The records fill the first batch of slots, which must not prevent the deletion of a later permit.
func TestSemaphoreForceUnlockKeepsRecordsAndDeletesPermits(t *testing.T) {
	const records = 100
	modelNodes(1).run(t, func(c *client) {
		semaphore := c.Semaphore("x", records+1)
		slots, err := semaphore.Inspect(background)
		c.assertNoError(err)
		for _, slot := range slots[:records] {
			c.servers[node0].put(slot.Name, foreignValue, time.Hour)
		}
		c.servers[node0].put(slots[records].Name, lockShapedValue, time.Hour)

		c.assertErrorIs(semaphore.ForceUnlock(background), redlock.ErrHeld)
		c.assertNoOwnKeys()
		for _, slot := range slots[:records] {
			value, _ := c.servers[node0].get(slot.Name)
			c.assertEqual(slot.Name, value, foreignValue)
		}
	})
}

// Without Inspect, ForceUnlock cannot tell a lock from a record.
func TestForceUnlockDeletesNothingOnANodeThatCannotBeRead(t *testing.T) {
	modelNodes(1).run(t, func(c *client) {
		c.plantForeignLock(time.Hour, node0)
		locker, err := redlock.NewClients(fakenode.Clients(nodeWithoutInspect{c.links[node0]}))
		c.assertNoError(err)
		defer locker.Close()
		c.assertTrue(locker.ForceUnlock(background, "x") != nil, "ForceUnlock reported success")
		c.assertEqual("deletions", c.requestCount(protocol.OpForce), 0)
	})
}

type nodeWithoutInspect struct{ fakenode.Sender }

func (n nodeWithoutInspect) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == protocol.OpInspect {
		done(protocol.Reply{Vote: quorum.Unknown, Err: errCustom, Permanent: true})
		return
	}
	n.Sender.Send(req, done)
}

// redisOf returns a plain client for an embedded node.
func (f *fleet) redisOf(i int) redis.UniversalClient { return f.servers[i].(embeddedServer).Client() }

// countServersWithKey returns how many embedded nodes have a key of any type.
func (f *fleet) countServersWithKey(key string) (count int64) {
	for i := range f.servers {
		count += f.redisOf(i).Exists(background, key).Val()
	}
	return count
}
