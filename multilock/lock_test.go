package multilock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// If one name is lost, all are. The next renewal notices that the value of one is gone,
// and the others are released.
func TestLossOfOne(t *testing.T) {
	bubble(t, func(t *testing.T, start func() *redlocktest.Fleet) {
		one, two := start(), start()
		a, b := short(t, one), short(t, two)
		for what, set := range map[string]*multilock.Set{
			"one Locker":  multilock.New(a, "lock:x", "lock:y", "lock:z"),
			"two Lockers": multilock.Join(multilock.On(b, "lock:x"), multilock.On(a, "lock:y"), multilock.On(a, "lock:z")),
		} {
			k := must(t)(set.Lock(t.Context()))
			began := time.Now()
			time.Sleep(10 * ttl) // it renews itself
			only(t, what, k.Err())
			if until := k.Until(); time.Until(until) < valid/2 || until.Sub(began) < 10*ttl {
				t.Errorf("%s: until %v", what, time.Until(until))
			}
			del(t, one, "lock:y")
			began = time.Now()
			ctx := k.Context()
			<-ctx.Done()
			if took := time.Since(began); took > ttl/3+time.Second {
				t.Errorf("%s: lost after %v", what, took)
			}
			only(t, what, context.Cause(ctx), redlock.ErrLost)
			only(t, what, k.Err(), redlock.ErrLost)
			if len(one.Keys("lock:*")) == 0 {
				t.Errorf("%s: nothing keeps others out until the Until that was told", what)
			}
			for _, lock := range k.Locks() {
				only(t, lock.Name(), lock.Err(), redlock.ErrLost)
				if why := lock.Reason().Error(); strings.Contains(why, `"lock:y" was lost`) == (lock.Name() == "lock:y") {
					t.Errorf("%s: %s: %s", what, lock.Name(), why)
				}
			}
			only(t, what, k.Unlock(t.Context()), redlock.ErrLost)
			quiet(t, one, two)
			only(t, what, k.Unlock(t.Context()), redlock.ErrLost)
		}
	})
}

// If no node of one Locker answers any more, the set ends exactly at the Until of that
// member. The names of the other Lockers are released.
func TestLostToTheClock(t *testing.T) {
	bubble(t, func(t *testing.T, start func() *redlocktest.Fleet) {
		one, two := start(), start()
		a, b := short(t, one), short(t, two, redlock.WithTTL(2*ttl))
		k := must(t)(multilock.Join(multilock.On(a, "lock:x"), multilock.On(b, "lock:x")).Lock(t.Context()))
		for i := range 3 {
			one.Node(i).Cut()
		}
		time.Sleep(valid - 1)
		only(t, "just before", k.Err())
		same(t, "until", time.Until(k.Until()), time.Nanosecond)
		only(t, "just before", k.Context().Err())
		time.Sleep(time.Nanosecond)
		only(t, "then", k.Err(), redlock.ErrLost)
		only(t, "then", context.Cause(k.Context()), redlock.ErrLost)
		time.Sleep(2 * ttl) // the validity of the locks of two was longer
		quiet(t, two)
	})
}

// The set's Until is the earliest of its members. A Lease is not renewed.
func TestUntilIsTheMinimum(t *testing.T) {
	bubble(t, func(t *testing.T, start func() *redlocktest.Fleet) {
		one, two := start(), start()
		a, b := short(t, one), short(t, two, redlock.WithTTL(ttl/2))
		k := must(t)(multilock.Join(multilock.On(a, "lock:x"), multilock.On(b, "lock:x")).Lock(t.Context()))
		same(t, "until", k.Until(), k.Locks()[1].Until())
		if k.Locks()[0].Until().Sub(k.Until()) < ttl/3 {
			t.Errorf("until %v and %v", k.Locks()[0].Until(), k.Until())
		}
		unlock(t, k)

		began := time.Now()
		k = must(t)(multilock.Join(multilock.On(a, "lock:x"), multilock.On(b, "lock:x")).Lock(t.Context(), redlock.Lease(2*time.Second)))
		<-k.Context().Done()
		only(t, "lease", context.Cause(k.Context()), redlock.ErrLost)
		same(t, "lease", time.Since(began), 2*time.Second-22*time.Millisecond)
		quiet(t, one, two)
	})
}

// If the first names are lost before the others are held, there is no set.
func TestLostBeforeAllAreHeld(t *testing.T) {
	bubble(t, func(t *testing.T, start func() *redlocktest.Fleet) {
		var fleets []*redlocktest.Fleet
		var members []multilock.Member
		for range 4 {
			fleets = append(fleets, start())
			members = append(members, multilock.On(short(t, fleets[len(fleets)-1]), "lock:x"))
		}
		set := multilock.Join(members...)
		unlock(t, must(t)(set.Lock(t.Context())))
		time.Sleep(100 * time.Millisecond) // until all are connected
		for _, fleet := range fleets {
			for _, n := range fleet.Nodes() {
				n.Delay(120 * time.Millisecond)
			}
		}
		began := time.Now()
		_, err := set.TryLock(t.Context(), redlock.Lease(520*time.Millisecond))
		only(t, "too slow", err, redlock.ErrNoQuorum)
		same(t, "took", time.Since(began), 4*240*time.Millisecond)
		if !strings.Contains(err.Error(), "ran out before the last ones") {
			t.Error(err)
		}
		quiet(t, fleets...)
	})
}

// Unlock starts the release of all members, and joins their errors.
func TestUnlockReleasesAll(t *testing.T) {
	onEach(t, func(t *testing.T, start func(...redlocktest.Option) *redlocktest.Fleet) {
		fleets := []*redlocktest.Fleet{start(), start(), start()}
		var members []multilock.Member
		for _, fleet := range fleets {
			l := newLocker(t, fleet, redlock.WithNodeTimeout(time.Second))
			members = append(members, multilock.On(l, "lock:x"), multilock.On(l, "lock:y"))
		}
		set := multilock.Join(members...)
		k := must(t)(set.Lock(within(t, patience)))
		eventually(t, "all nodes have the names", func() bool { return len(fleets[1].Keys("lock:y")["lock:y"]) == 5 })
		for i := range 3 {
			fleets[1].Node(i).Kill()
		}
		err := k.Unlock(within(t, patience))
		only(t, "unlock", err, redlock.ErrNoQuorum)
		if got := len(strings.Split(err.Error(), "\n")); got != 2 {
			t.Errorf("%d errors: %v", got, err)
		}
		nothingLeft(t, fleets...)

		k = must(t)(multilock.Join(members[0], members[4]).Lock(within(t, patience)))
		cancelled, cancel := context.WithCancel(context.Background())
		cancel()
		if err := k.Unlock(cancelled); err != nil && (!errors.Is(err, redlock.ErrNoQuorum) || !errors.Is(err, context.Canceled)) {
			t.Errorf("%v", err)
		}
		nothingLeft(t, fleets...)
	})
}

// If one name is unlocked by itself, the set ends. The others stay locked until Unlock.
func TestUnlockOfOne(t *testing.T) {
	onEach(t, func(t *testing.T, start func(...redlocktest.Option) *redlocktest.Fleet) {
		fleet := start()
		k := must(t)(multilock.New(newLocker(t, fleet), "lock:x", "lock:y").Lock(within(t, patience)))
		unlock(t, k.Locks()[0])
		<-k.Context().Done()
		only(t, "set", k.Err(), redlock.ErrReleased)
		only(t, "the other", k.Locks()[1].Err())
		only(t, "unlock", k.Unlock(within(t, patience)), redlock.ErrReleased)
		only(t, "the other", k.Locks()[1].Err(), redlock.ErrReleased)
		nothingLeft(t, fleet)
	})
}

// Close of one Locker ends the set.
func TestClose(t *testing.T) {
	onEach(t, func(t *testing.T, start func(...redlocktest.Option) *redlocktest.Fleet) {
		one, two := start(), start()
		a, b := newLocker(t, one), newLocker(t, two)
		set := multilock.Join(multilock.On(a, "lock:x"), multilock.On(b, "lock:x"))
		k := must(t)(set.Lock(within(t, patience)))
		waits := make(chan error)
		go func() {
			_, err := set.Lock(within(t, patience))
			waits <- err
		}()
		if err := a.Close(); err != nil {
			t.Error(err)
		}
		only(t, "waiter", <-waits, redlock.ErrClosed)
		<-k.Context().Done()
		only(t, "cause", context.Cause(k.Context()), redlock.ErrClosed)
		only(t, "set", k.Err(), redlock.ErrReleased, redlock.ErrClosed)
		only(t, "unlock", k.Unlock(within(t, patience)), redlock.ErrReleased, redlock.ErrClosed)
		nothingLeft(t, one, two)
	})
}

type keyOfTest struct{}

// The context has the values of Lock's ctx. It also has the locks of the set, for
// Reentrant.
func TestContext(t *testing.T) {
	onEach(t, func(t *testing.T, start func(...redlocktest.Option) *redlocktest.Fleet) {
		fleet := start()
		l := newLocker(t, fleet)
		ctx, cancel := context.WithCancel(context.WithValue(within(t, patience), keyOfTest{}, 7))
		k := must(t)(multilock.New(l, "lock:x", "lock:y").Lock(ctx))
		cancel()
		inside := k.Context()
		same(t, "value", inside.Value(keyOfTest{}), any(7))
		only(t, "cancelled", inside.Err())
		if _, bounded := inside.Deadline(); bounded {
			t.Error("it has a deadline")
		}
		nested, err := l.TryLock(context.WithoutCancel(inside), "lock:y", redlock.Reentrant())
		only(t, "nested", err)
		same(t, "value", nested.Value(), k.Locks()[1].Value())
		_, err = l.TryLock(inside, "lock:y")
		only(t, "not nested", err, redlock.ErrHeld)
		unlock(t, nested)
		only(t, "held", k.Err())
		unlock(t, k)

		// A name has two handles, and that of the set was unlocked. The name is still
		// locked, but not by the set.
		k = must(t)(multilock.New(l, "lock:x", "lock:y").Lock(within(t, patience)))
		nested, err = l.TryLock(k.Context(), "lock:y", redlock.Reentrant())
		only(t, "nested", err)
		unlock(t, k.Locks()[1])
		only(t, "set", k.Err(), redlock.ErrReleased)
		only(t, "nested", nested.Err())
		if err := k.Unlock(within(t, patience)); !errors.Is(err, redlock.ErrReleased) {
			t.Errorf("%v", err)
		}
		unlock(t, nested)
		nothingLeft(t, fleet)
	})
}

// If nodes have different counters for the names, a majority has the token of each name
// before the set is returned (R10).
func TestTokenIsWrittenBack(t *testing.T) {
	onEach(t, func(t *testing.T, start func(...redlocktest.Option) *redlocktest.Fleet) {
		fleet := start()
		l := newLocker(t, fleet)
		ctx := within(t, patience)
		ahead := uint64(time.Now().Add(20 * time.Second).UnixMicro())
		for i, n := range fleet.Nodes() {
			counters := float64(ahead) + float64(i)
			if err := n.Client().ZAdd(ctx, "redlock:tokens", redis.Z{Member: node.Counter("lock:3"), Score: counters}).Err(); err != nil {
				t.Fatal(err)
			}
		}
		k := must(t)(multilock.New(l, names(5)...).Lock(ctx))
		for _, lock := range k.Locks() {
			if lock.Token() <= ahead || lock.Token() != k.Locks()[0].Token() {
				t.Errorf("token %d of %s, want above %d", lock.Token(), lock.Name(), ahead)
			}
			with := 0
			for _, n := range fleet.Nodes() {
				score, err := n.Client().ZScore(ctx, "redlock:tokens", node.Counter(lock.Name())).Result()
				if err == nil && uint64(score) >= lock.Token() {
					with++
				}
			}
			if with < 3 {
				t.Errorf("%s: %d nodes have the token", lock.Name(), with)
			}
		}
		unlock(t, k)
		nothingLeft(t, fleet)
	})
}

// A set that is dropped without Unlock is not renewed any more, like a lock.
func TestDropped(t *testing.T) {
	fleet := redlocktest.New(t, 3)
	var mu sync.Mutex
	forgotten := map[string]int{}
	l := newLocker(t, fleet, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
		mu.Lock()
		defer mu.Unlock()
		if e.Kind == redlock.LockForgotten {
			forgotten[e.Name]++
		}
	}))
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(forgotten)
	}
	ctx := must(t)(multilock.New(l, names(3)...).Lock(within(t, patience))).Context()
	done := must(t)(multilock.New(l, "lock:a", "lock:b").Lock(within(t, patience))).Context().Done()
	for range 5 {
		runtime.GC()
		time.Sleep(5 * time.Millisecond)
	}
	same(t, "forgotten while a context or its channel is in use", count(), 0)
	only(t, "held", ctx.Err())
	runtime.KeepAlive(done)
	runtime.KeepAlive(ctx)
	ctx = nil
	eventually(t, "all are forgotten", func() bool {
		runtime.GC()
		return count() == 3
	})
}

// Each name has its own acquisition events, and each AcquireStarted has its AcquireEnded.
func TestEvents(t *testing.T) {
	bubble(t, func(t *testing.T, start func() *redlocktest.Fleet) {
		fleet := start()
		var mu sync.Mutex
		told := map[string][]string{}
		l := short(t, fleet, redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.ID != 0 {
				told[e.Name] = append(told[e.Name], fmt.Sprint(e.ID > 0, " ", e.Kind, " ", e.Rounds, " ", e.Err != nil))
			}
		}))
		put(t, fleet, "lock:1")
		time.AfterFunc(time.Second, func() { del(t, fleet, "lock:1") })
		set := multilock.New(l, names(2)...)
		k := must(t)(set.Lock(t.Context(), redlock.Wait(time.Minute)))
		unlock(t, k)
		quiet(t, fleet)
		mu.Lock()
		defer mu.Unlock()
		same(t, "names", len(told), 2)
		for name, events := range told {
			list := strings.Join(events, ", ")
			for _, kind := range []string{"acquire started", "wait started", "wait ended", "acquire ended", "release ended"} {
				same(t, name+": "+kind, strings.Count(list, kind), 1)
			}
		}
	})
}
