package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// namedCall tries to acquire name, possibly together with locks that are free.
type namedCall func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error

var callsForLocks = map[string]namedCall{
	"Do": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return c.Do(ctx, name, doNothing, opts...)
	},
	"Fair": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return c.Do(ctx, name, doNothing, append(opts, redlock.Fair())...)
	},
	"TryLock": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return errOf(c.TryLock(ctx, name, opts...))
	},
	"RLock": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return errOf(c.RLock(ctx, name, opts...))
	},
	"multi-lock of one": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return errOf(multilock.New(c.Locker, name).Lock(ctx, opts...))
	},
	"multi-lock": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return errOf(multilock.New(c.Locker, "free", name).Lock(ctx, opts...))
	},
	"Fair multi-lock": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		return errOf(multilock.New(c.Locker, "free", name).Lock(ctx, append(opts, redlock.Fair())...))
	},
	"Join": func(ctx context.Context, c *client, name string, opts ...redlock.LockOption) error {
		set := multilock.Join(multilock.On(c.newDirectClient().Locker, "free"), multilock.On(c.Locker, name))
		return errOf(set.Lock(ctx, opts...))
	},
}

func (f *fleet) assertOccurs(text, part string, times int) {
	f.Helper()
	f.assertTrue(strings.Count(text, part) == times, "%q is not %d times in: %s", part, times, text)
}

func TestErrorNamesTheHeldLockOnce(t *testing.T) {
	name := "stock/" + strings.Repeat("7", 1000)
	forEachCase(t, embeddedNodes(3), callsForLocks, func(fleet *client, call namedCall) {
		c := fleet.newDirectClient()
		holder := c.mustLock(c.Lock(background, name))
		for _, err := range []error{
			call(background, c, name, redlock.Wait(sec)),
			call(c.ctxWithTimeout(sec), c, name),
			call(holder.Context(), c, name),
		} {
			c.assertTrue(errors.Is(err, redlock.ErrHeld), "got %v", err)
			c.assertErrorContains(err, `(lock "`+name[:100]+`"...)`)
			c.assertOccurs(err.Error(), "stock/", 1)
			c.assertOccurs(err.Error(), "no expiry", 0)
		}
		c.unlock(holder)
	})
}

// The cause of the context may name another lock, as when an errgroup cancels it.
func TestErrorOfCancelledCallNamesALock(t *testing.T) {
	forEachCase(t, embeddedNodes(3), callsForLocks, func(c *client, call namedCall) {
		other := c.mustLock(c.Lock(background, "other"))
		ctx, cancel := context.WithCancelCause(background)
		cancel(errOf(c.TryLock(background, "other")))
		c.assertOccurs(call(ctx, c, "stock").Error(), `"stock"`, 1)
		c.unlock(other)
	})
}

func TestErrorNamesTheSemaphoreOnce(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		semaphore := c.Semaphore("gpu", 2)
		holder, err := multilock.Permits(semaphore, 2).Lock(background)
		c.assertNoError(err)
		for _, err := range []error{
			errOf(semaphore.TryAcquire(background)),
			errOf(semaphore.Acquire(background, redlock.Wait(sec))),
			errOf(semaphore.Acquire(holder.Context())),
			errOf(multilock.Permits(semaphore, 2).TryLock(background)),
			errOf(multilock.Permits(semaphore, 2).Lock(holder.Context())),
		} {
			c.assertErrorContains(err, `(semaphore "gpu")`)
			c.assertOccurs(err.Error(), "gpu", 1)
		}
		c.assertNoError(holder.Unlock(background))
	})
}

func TestErrClosedIsNotWrapped(t *testing.T) {
	forEachCase(t, embeddedNodes(3), callsForLocks, func(c *client, call namedCall) {
		c.assertNoError(c.Close())
		err := call(background, c, "stock")
		c.assertTrue(err == redlock.ErrClosed, "got %v", err)
	})
}

const dataKeyAdvice = "use WithKeyPrefix"

// newLoggingClient creates a Locker with a key prefix. closeAndReadLog returns all that it has logged.
func (f *fleet) newLoggingClient() (c *client, closeAndReadLog func() string) {
	var log strings.Builder
	c = f.newDirectClient(redlock.WithKeyPrefix("app:"), redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	return c, func() string {
		_ = c.Close()
		return log.String()
	}
}

func (f *fleet) setKey(key, value string, ttl time.Duration, indexes ...int) {
	for _, n := range selectByIndex(f.embedded.Nodes(), indexes) {
		f.assertNoError(n.Client().Set(background, key, value, ttl).Err())
	}
}

func TestDataKeyIsExplainedAndLoggedOnce(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	forEachCase(t, embeddedNodes(3), callsForLocks, func(fleet *client, call namedCall) {
		c, closeAndReadLog := fleet.newLoggingClient()
		c.setKey("app:stock", "secret", 0)
		for range 3 {
			err := call(background, c, "stock", redlock.Wait(5*sec))
			c.assertErrorIs(err, redlock.ErrHeld)
			c.assertErrorContains(err, `(lock "stock")`, dataKeyAdvice)
			c.assertOccurs(err.Error(), "secret", 0)
		}
		log := closeAndReadLog()
		c.assertOccurs(log, dataKeyAdvice, 1)
		c.assertOccurs(log, `level=WARN msg="redlock: lock is blocked" name=stock `, 1)
		c.assertOccurs(log, "secret", 0)
		c.deleteKey("app:stock")
	})
}

func TestWhichKeysCountAsData(t *testing.T) {
	type row struct {
		value       string
		ttl         time.Duration
		nodes, down []int
		warnings    int
	}
	rows := map[string]row{
		"empty string":                {value: "", warnings: 1},
		"as long as a lock value":     {value: `"123e4567-e89b-12d3-a456-426614174000"`, warnings: 1},
		"lock of another library":     {value: "token", ttl: time.Minute},
		"in the format of a lock":     {value: strings.Repeat("v", 38) + ":host", warnings: 1},
		"minority":                    {value: "data", nodes: []int{0}},
		"minority and a node is down": {value: "data", nodes: []int{0}, down: []int{1}, warnings: 1},
	}
	for _, callName := range []string{"TryLock", "Fair"} {
		t.Run(callName, func(t *testing.T) {
			forEachCase(t, embeddedNodes(3), rows, func(fleet *client, row row) {
				c, closeAndReadLog := fleet.newLoggingClient()
				c.setKey("app:stock", "another holder", time.Minute)
				c.setKey("app:stock", row.value, row.ttl, row.nodes...)
				for _, i := range row.down {
					c.deleteKey("app:stock", i)
					c.embedded.Node(i).Kill()
				}
				if row.down != nil {
					c.deleteKey("app:stock", 2)
				}
				err := callsForLocks[callName](background, c, "stock", redlock.Wait(2*sec))
				c.assertErrorIs(err, redlock.ErrHeld)
				c.assertOccurs(err.Error(), dataKeyAdvice, row.warnings)
				c.assertOccurs(closeAndReadLog(), dataKeyAdvice, row.warnings)
				c.deleteKey("app:stock")
			})
		})
	}
}

// The warning must not wait for the end of the call, which may never come.
func TestWaiterLogsThatTheHolderHasOverwrittenItsLock(t *testing.T) {
	embeddedNodes(1).run(t, func(fleet *client) {
		c, closeAndReadLog := fleet.newLoggingClient()
		c.setKey("app:stock", strings.Repeat("v", 38), time.Minute)
		go c.Do(background, "stock", doNothing)
		time.Sleep(3 * sec)
		c.setKey("app:stock", "100", 0)
		time.Sleep(3 * sec)
		c.assertOccurs(closeAndReadLog(), dataKeyAdvice, 1)
		c.deleteKey("app:stock")
	})
}

// A set makes no attempts while it waits, so its last attempt may name a lock that has long been free.
func TestErrorOfWaitingSetNamesTheLockThatStillBlocksIt(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	forEachValue(t, embeddedNodes(3), []time.Duration{2 * sec, time.Minute}, func(fleet *client, wait time.Duration) {
		c := fleet.newDirectClient()
		c.setKey("stock", "100", 0)
		holder := c.mustLock(c.Lock(background, "account"))
		time.AfterFunc(sec, func() { c.unlock(holder) })
		err := errOf(multilock.New(c.Locker, "account", "stock").Lock(background, redlock.Wait(wait)))
		c.assertErrorContains(err, `(lock "stock")`, dataKeyAdvice)
		c.deleteKey("stock")
	})
}

// A Fair set behind another of its Locker makes no attempt at all, and waits at the free lock too.
func TestErrorOfSecondFairSetDoesNotNameAFreeLock(t *testing.T) {
	embeddedNodes(3).run(t, func(fleet *client) {
		c := fleet.newDirectClient()
		holder := c.mustLock(c.Lock(background, "stock"))
		set := multilock.New(c.Locker, "free", "stock")
		go set.Lock(background, redlock.Fair(), redlock.Wait(3*sec))
		time.Sleep(sec)
		c.assertErrorContains(errOf(set.Lock(background, redlock.Fair(), redlock.Wait(sec))), `(lock "stock")`)
		time.Sleep(2 * sec)
		c.unlock(holder)
	})
}

func TestDataKeyWarningsAreLimitedAndNeedNoRequest(t *testing.T) {
	var log strings.Builder
	modelNodes(1, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))).run(t, func(c *client) {
		const records = 150
		for i := range records {
			name := fmt.Sprint("stock:", i)
			c.servers[0].put(name, "100", 0)
			c.assertErrorContains(errOf(c.TryLock(background, name)), dataKeyAdvice)
			c.deleteKey(name)
		}
		c.assertEqual("requests", c.totalRequests(), records)
		c.assertNoError(c.Close())
		c.assertOccurs(log.String(), dataKeyAdvice, 100)
	})
}

// A call that is already waiting must not report an outage either.
func TestKeyOfAnotherTypeEndsAWait(t *testing.T) {
	for _, nodeCount := range []int{1, 2} {
		fleet := redlocktest.New(t, nodeCount)
		first := fleet.Node(0).Client()
		holder, err := fleet.Locker(t).Lock(background, "x")
		require.NoError(t, err)
		defer holder.Unlock(background)
		replaceKey := func(_ context.Context, e redlock.Event) {
			if e.Kind == redlock.WaitStarted {
				first.Eval(background, "redis.call('DEL', KEYS[1]) redis.call('HSET', KEYS[1], 'client', 1)", []string{"x"})
			}
		}
		_, err = fleet.Locker(t, redlock.WithObserver(replaceKey)).Lock(background, "x", redlock.Wait(time.Minute))
		if !errors.Is(err, redlock.ErrWrongType) || errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("%d nodes: got %v, want only ErrWrongType", nodeCount, err)
		}
	}
}

// Redisson stores a lock as a hash, and Symfony as a sorted set.
func TestFallbackRecipeTellsAnotherKeyTypeFromAnOutage(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	const key = "render:/page"
	var options []redlocktest.Option
	if redlocktest.HasServer() {
		options = append(options, redlocktest.Processes())
	}
	fleet := redlocktest.New(t, 3, options...)
	locker := fleet.Locker(t)
	assertStatus := func(situation string, want int) {
		t.Helper()
		response := httptest.NewRecorder()
		handler := oneAtATime(locker, func(http.ResponseWriter, *http.Request) {})
		handler(response, httptest.NewRequest(http.MethodGet, "/page", nil))
		if response.Code != want {
			t.Errorf("%s: got status %d, want %d", situation, response.Code, want)
		}
	}
	err := errors.Join(
		fleet.Node(0).Client().HSet(background, key, "client:1", 1).Err(),
		fleet.Node(1).Client().Do(background, "ZADD", key, 1, "client").Err(),
	)
	if err != nil {
		t.Fatal(err)
	}
	assertStatus("two keys of another type", http.StatusServiceUnavailable)
	for _, err := range []error{
		errOf(locker.Lock(background, key, redlock.Fair())),
		errOf(locker.TryRLock(background, key)),
		errOf(multilock.New(locker, "free", key).Lock(background)),
		errOf(multilock.Join(multilock.On(fleet.Locker(t), "free"), multilock.On(locker, key)).Lock(background)),
	} {
		if !errors.Is(err, redlock.ErrWrongType) || errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld) {
			t.Errorf("got %v, want only ErrWrongType", err)
		}
	}

	longKey := "\x1b" + strings.Repeat("é", 1000)
	for _, n := range fleet.Nodes() {
		if err := n.Client().HSet(background, longKey, "client:1", 1).Err(); err != nil {
			t.Fatal(err)
		}
	}
	message := fmt.Sprint(errOf(multilock.New(locker, "free", longKey).Lock(background)))
	if !strings.Contains(message, `kind of value (key "\x1bé`) || strings.Contains(message, longKey[:300]) {
		t.Errorf("got %q, want the key quoted and truncated", message)
	}

	fleet.Node(0).Kill()
	assertStatus("one key of another type, and one node down", http.StatusServiceUnavailable)
	fleet.Node(1).Kill()
	assertStatus("two nodes down", http.StatusOK)
}
