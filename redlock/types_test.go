package redlock_test

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

func TestNilLockerAndSemaphoreInAMultiLock(t *testing.T) {
	f := &fleet{T: t}
	f.assertErrorIs(errOf(multilock.New(nil, "x").TryLock(background)), redlock.ErrConfig)
	f.assertErrorIs(errOf(multilock.Permits(nil, 1).TryLock(background)), redlock.ErrConfig)
}

// A zero Locker or Semaphore cannot take locks, but an application may assign to it later.
func TestZeroLockerAndSemaphoreCanBeAssigned(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		var locker redlock.Locker
		var semaphore redlock.Semaphore
		names := multilock.New(&locker, "x", "y")
		permits := multilock.Permits(&semaphore, 2)
		copyLocker(&locker, c.Locker)
		semaphore = *locker.Semaphore("s", 2)
		for _, set := range []*multilock.Set{names, permits} {
			lock, err := set.TryLock(background)
			c.assertNoError(err)
			c.assertNoError(lock.Unlock(background))
		}
	})
}

// copyLocker uses reflection, because go vet reports a plain assignment.
func copyLocker(to, from *redlock.Locker) {
	reflect.ValueOf(to).Elem().Set(reflect.ValueOf(from).Elem())
}

func TestFailedCallsReturnNil(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		lock, err := c.TryLock(background, "")
		c.assertErrorIs(err, redlock.ErrConfig)
		c.assertTrue(lock == nil, "TryLock has returned a Lock with its error")

		clients := c.newUnclosedFixture().redisClients
		locker, err := redlock.New([]redis.UniversalClient{clients[0], clients[0], clients[1]})
		c.assertErrorIs(err, redlock.ErrDuplicateNode)
		c.assertTrue(locker == nil, "New has returned a Locker with its error")
	})
}

func TestComparisons(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.assertTrue(!reflect.TypeFor[redlock.Locker]().Comparable(), "Lockers are comparable")
		c.assertTrue(!reflect.TypeFor[redlock.Lock]().Comparable(), "Locks are comparable")
		semaphore := *c.Semaphore("s", 2)
		c.assertTrue(semaphore == *c.Semaphore("s", 2), "equal Semaphores differ")
		c.assertTrue(semaphore != redlock.Semaphore{}, "a Semaphore equals the zero value")
	})
}

func TestLocksOfAMultiLockKeepTheirIdentity(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.assertNoError(err)
		first := slices.Clone(set.Locks())
		clear(set.Locks())
		c.assertTrue(slices.Equal(first, set.Locks()), "Locks has returned other pointers")
		c.assertNoError(set.Unlock(background))
	})
}

// Anybody who knows the value of a lock can release it.
func TestPrintingHidesTheValueOfALock(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustTryLockAndSleep()
		semaphore := c.Semaphore("s", 2)
		var output strings.Builder
		for _, verb := range []string{"%v", "%+v", "%#v"} {
			fmt.Fprintf(&output, strings.Repeat(verb, 3), lock, c.Locker, semaphore)
		}
		for _, handler := range []slog.Handler{slog.NewTextHandler(&output, nil), slog.NewJSONHandler(&output, nil)} {
			slog.New(handler).Info("held", "lock", lock, "locker", c.Locker, "semaphore", semaphore)
		}
		text := output.String()
		c.assertTrue(!strings.Contains(text, lock.Value()), "the output has the value of the lock")
		c.assertTrue(strings.Contains(text, `"lock":{},"locker":{},"semaphore":{}`), "the JSON output has fields")
		c.unlock(lock)
	})
}
