package redlock_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// NewClients, Open and New reject invalid options. The keys of the table are the expected error texts.
func TestOptions(t *testing.T) {
	c := modelNodes(1).build(t)
	own := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer own.Close()
	for wantText, opts := range map[string][]redlock.Option{
		"TTL 0s":            {redlock.WithTTL(0)},
		"TTL -1s":           {redlock.WithTTL(-sec)},
		"drift factor -0.1": {redlock.WithDrift(-0.1)},
		"drift factor 1":    {redlock.WithDrift(1)},
		"drift factor 7":    {redlock.WithDrift(7)},
		"drift factor NaN":  {redlock.WithDrift(math.NaN())},
		"drift factor -Inf": {redlock.WithDrift(math.Inf(-1))},
		"MaxTTL":            {redlock.WithMaxTTL(9 * sec), redlock.WithMaxTTL(-sec)},
		"node timeout -1ns": {redlock.WithNodeTimeout(-1)},
		"retry function":    {redlock.WithRetry(nil)},
		"logger":            {redlock.WithLogger(nil)},
		// Of 10 s, 9.898 s are valid. Of 22 ms it is 19.78 ms, and the node timeout is at least 10 ms.
		"twice the node timeout": {redlock.WithNodeTimeout(4949 * ms), redlock.WithTTL(22 * ms), redlock.WithDrift(0.96)},
	} {
		for _, opt := range opts {
			c.assertConfigError(errOf(redlock.NewClients(c.modelClients(), opt)), wantText)
			c.assertConfigError(errOf(redlock.Open([]string{"redis://127.0.0.1:1"}, opt)), wantText)
			c.assertConfigError(errOf(redlock.New([]redis.UniversalClient{own}, opt)), wantText)
		}
	}
	// The limits themselves are allowed, and 0 is the default node timeout.
	for _, opt := range []redlock.Option{
		nil,
		redlock.WithDrift(0),
		redlock.WithMaxTTL(defaultTTL),
		redlock.WithNodeTimeout(4949*ms - 1),
		redlock.WithTTL(23 * ms),
		redlock.WithNodeTimeout(0),
	} {
		c.assertNoError(errOf(redlock.NewClients(c.modelClients(), opt)))
	}
}

// The node timeout is a twentieth of the TTL, at least 10 ms and at most 250 ms.
func TestDefaultNodeTimeout(t *testing.T) {
	c := modelNodes(1).build(t)
	for ttl, want := range map[time.Duration]time.Duration{
		100 * ms: 10 * ms, 200 * ms: 10 * ms, sec: 50 * ms, 4 * sec: 200 * ms, 5 * sec: 250 * ms, time.Minute: 250 * ms,
	} {
		c.assertEqual(fmt.Sprint("node timeout for ", ttl), c.newClient(redlock.WithTTL(ttl)).NodeTimeout(), want)
	}
}

// Constructors report all problems with their nodes and options in a single error.
func TestAllConfigErrorsAreReportedTogether(t *testing.T) {
	c := modelNodes(1).build(t)
	bad := []redlock.Option{
		redlock.WithTTL(-1),
		redlock.WithDrift(2),
		redlock.WithRetry(nil),
		redlock.WithLogger(nil),
		redlock.WithNodeTimeout(-5),
	}
	assertAllReported := func(err error, words ...string) {
		t.Helper()
		c.assertConfigError(err, append(words, "TTL -1ns", "drift factor 2", "retry function", "logger", "node timeout -5ns")...)
	}
	assertAllReported(errOf(redlock.New(nil, bad...)), "no nodes")
	assertAllReported(errOf(redlock.NewClients(nil, bad...)), "no nodes")
	assertAllReported(errOf(redlock.Open(nil, bad...)), "no nodes")

	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": "127.0.0.1:1"}})
	defer ring.Close()
	assertAllReported(errOf(redlock.New([]redis.UniversalClient{
		nil,
		(*redis.Client)(nil),
		(*redis.ClusterClient)(nil),
		ring,
		(*redis.Ring)(nil),
	}, bad...)),
		"nodes 1, 2, 3, 5: the client is nil", "node 4: a Ring")
	err := errOf(redlock.Open([]string{"", "redis://127.0.0.1:1", "http://127.0.0.1", "redis://127.0.0.1:x"}, bad...))
	assertAllReported(err, "node 1: ", "node 3: ", "node 4: ")
	c.assertTrue(!strings.Contains(err.Error(), "node 2"), "node 2 is fine: %v", err)
}

// Invalid names and lock options are rejected before anything is sent. The keys of the first table list the expected
// substrings of the error, separated by "|".
func TestLockOptions(t *testing.T) {
	modelNodes(3, redlock.WithMaxTTL(time.Minute)).run(t, func(c *client) {
		for wantText, opts := range map[string][]redlock.LockOption{
			"Lease 0s":                     {redlock.Lease(0)},
			"Lease -1ns":                   {redlock.Lease(-1)},
			"Lease 1m0.000000001s|MaxTTL":  {redlock.Lease(time.Minute + 1)},
			"Lease 7ms|must exceed 5ms":    {redlock.Lease(7 * ms)},
			"TTL 0s":                       {redlock.TTL(0)},
			"TTL 1m1s|MaxTTL":              {redlock.TTL(61 * sec)},
			"MinHold -1ns":                 {redlock.MinHold(-1)},
			"TTL and Lease":                {redlock.TTL(sec), redlock.Lease(sec)},
			"Meta is too long: 1025 bytes": {redlock.Meta(strings.Repeat("m", 1025))},
			"Wait -1ns|Lease 1h0m0s":       {redlock.Wait(-1), redlock.Lease(time.Hour)},
		} {
			for _, acquire := range []acquireFunc{blockingLock, tryLock, acquirePermit(1), tryAcquirePermit(1)} {
				c.assertConfigError(c.acquireErr(acquire, opts...), strings.Split(wantText, "|")...)
			}
			c.assertConfigError(c.Do(background, "", nil, opts...), strings.Split(wantText+"|name is empty", "|")...)
			c.assertConfigError(c.TryDo(background, "x", nil, opts...), strings.Split(wantText, "|")...)
		}
		for name, wantText := range map[string]string{
			"":                             "name is empty",
			keyspace.Epoch:                 "is reserved",
			keyspace.Counters:              "is reserved",
			keyspace.Queue("x"):            "is reserved",
			keyspace.ReadersPrefix + "{x}": "is reserved",
		} {
			c.assertConfigError(errOf(c.TryLock(background, name)), wantText)
			c.assertConfigError(errOf(c.Inspect(background, name)), wantText)
			c.assertConfigError(errOf(c.Resume(background, name, "value")), wantText)
			c.assertConfigError(errOf(c.Semaphore(name, 1).Acquire(background)), wantText)
			c.assertConfigError(c.ForceUnlock(background, name), wantText)
		}
		for _, n := range []int{-1, 0, redlock.MaxPermits + 1} {
			wantText := fmt.Sprint(n, " permits: must be between 1 and 10000")
			c.assertConfigError(c.acquireErr(acquirePermit(n), redlock.Reentrant(), redlock.Lease(-1)), wantText, "Reentrant",
				"Lease -1ns")
			c.assertConfigError(c.acquireErr(tryAcquirePermit(n)), wantText)
			c.assertConfigError(errOf(c.Semaphore("x", n).Inspect(background)), wantText)
			c.assertConfigError(c.Semaphore("x", n).ForceUnlock(background), wantText)
		}
		c.assertConfigError(errOf(c.Semaphore("}x", 1).Acquire(background)), "hash tag")
		c.assertConfigError(errOf(c.Resume(background, "x", "")))
		// The marker on a shared key is not a lock value.
		c.assertConfigError(errOf(c.Resume(background, "x", protocol.ReadersMarker)))
		c.assertEqual("requests", c.totalRequests(), 0)

		c.unlock(c.mustAcquire(tryLock, nil, redlock.Lease(time.Minute), redlock.Wait(0),
			redlock.Meta(strings.Repeat("m", 1024))))
		c.unlock(c.mustAcquire(blockingLock, redlock.Lease(508*ms))) // 508 − 5.08 − 2 > 500
		c.unlockAndAssertClean(c.mustAcquire(acquirePermit(1)), c.mustAcquire(acquirePermit(100)))
	})
}

// A node that is listed twice is refused. The list is copied: a later change by the caller has no effect.
func TestListOfNodes(t *testing.T) {
	modelNodes(2).run(t, func(c *client) {
		a, b := newModelServer(node0), newModelServer(node1)
		err := errOf(redlock.NewClients([]node.Client{a, b, a}))
		c.assertErrorIs(err, redlock.ErrDuplicateNode)
		c.assertErrorNamesNodes(err, node0)
		clients := c.modelClients()
		other := (&client{fleet: c.fleet}).mustOpen(redlock.NewClients(clients))
		clear(clients)
		other.unlockAndAssertClean(other.mustAcquire(tryLock))
	})
}

// The longest MinHold that is accepted is exactly 100 years.
func TestLongestMinHold(t *testing.T) {
	const longest = 100 * 365 * 24 * time.Hour
	modelNodes(3).run(t, func(c *client) {
		c.assertErrorIs(c.acquireErr(tryLock, redlock.MinHold(longest+1)), redlock.ErrConfig)
		c.unlock(c.mustAcquire(tryLock, redlock.MinHold(longest)))
	})
}
