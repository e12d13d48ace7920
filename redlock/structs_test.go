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

func TestNilLockerAndSemaphoreInASet(t *testing.T) {
	f := &fleet{T: t}
	f.is(errOf(multilock.New(nil, "x").TryLock(background)), redlock.ErrConfig)
	f.is(errOf(multilock.Permits(nil, 1).TryLock(background)), redlock.ErrConfig)
}

// A zero Locker or Semaphore cannot take locks, but a program may assign to it later.
func TestZeroLockerAndSemaphoreCanBeAssigned(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		var locker redlock.Locker
		var semaphore redlock.Semaphore
		names := multilock.New(&locker, "x", "y")
		permits := multilock.Permits(&semaphore, 2)
		copyLocker(&locker, c.Locker)
		semaphore = *locker.Semaphore("s", 2)
		for _, set := range []*multilock.Set{names, permits} {
			k, err := set.TryLock(background)
			c.ok(err)
			c.ok(k.Unlock(background))
		}
	})
}

// copyLocker uses reflection, because go vet reports a plain assignment.
func copyLocker(to, from *redlock.Locker) {
	reflect.ValueOf(to).Elem().Set(reflect.ValueOf(from).Elem())
}

func TestFailedCallsReturnNil(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		k, err := c.TryLock(background, "")
		c.is(err, redlock.ErrConfig)
		c.that(k == nil, "TryLock has returned a Lock with its error")

		clients := c.unclosed().programs
		locker, err := redlock.New([]redis.UniversalClient{clients[0], clients[0], clients[1]})
		c.is(err, redlock.ErrDuplicateNode)
		c.that(locker == nil, "New has returned a Locker with its error")
	})
}

func TestComparisons(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		c.that(!reflect.TypeFor[redlock.Locker]().Comparable(), "Lockers are comparable")
		c.that(!reflect.TypeFor[redlock.Lock]().Comparable(), "Locks are comparable")
		semaphore := *c.Semaphore("s", 2)
		c.that(semaphore == *c.Semaphore("s", 2), "equal Semaphores differ")
		c.that(semaphore != redlock.Semaphore{}, "a Semaphore equals the zero value")
	})
}

func TestLocksOfASetKeepTheirIdentity(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background)
		c.ok(err)
		first := slices.Clone(set.Locks())
		clear(set.Locks())
		c.that(slices.Equal(first, set.Locks()), "Locks has returned other pointers")
		c.ok(set.Unlock(background))
	})
}

// Anybody who knows the value of a lock can release it.
func TestPrintingHidesTheValueOfALock(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.hold()
		semaphore := c.Semaphore("s", 2)
		var output strings.Builder
		for _, verb := range []string{"%v", "%+v", "%#v"} {
			fmt.Fprintf(&output, strings.Repeat(verb, 3), k, c.Locker, semaphore)
		}
		for _, handler := range []slog.Handler{slog.NewTextHandler(&output, nil), slog.NewJSONHandler(&output, nil)} {
			slog.New(handler).Info("held", "lock", k, "locker", c.Locker, "semaphore", semaphore)
		}
		text := output.String()
		c.that(!strings.Contains(text, k.Value()), "the output has the value of the lock")
		c.that(strings.Contains(text, `"lock":{},"locker":{},"semaphore":{}`), "the JSON output has fields")
		c.unlock(k)
	})
}
