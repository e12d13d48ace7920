package redlock_test

import (
	"context"
	"reflect"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nothing that a Locker has done may leave a reference behind that keeps it open.
func TestDroppedLockerCloses(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]func(c *client, locker *redlock.Locker){
		"unused": func(*client, *redlock.Locker) {},
		"Do":     func(c *client, locker *redlock.Locker) { c.assertNoError(locker.Do(background, "x", doNothing)) },
		"permit": func(c *client, locker *redlock.Locker) {
			c.assertNoError(locker.Semaphore("s", 2).Do(background, doNothing))
		},
		"multi-lock": func(c *client, locker *redlock.Locker) {
			c.assertNoError(multilock.New(locker, "x", "y").Do(background, func(context.Context, *multilock.Lock) error {
				return nil
			}))
		},
		"the context has the Locker": func(c *client, locker *redlock.Locker) {
			ctx := context.WithValue(background, contextKey{}, locker)
			lock, err := locker.Lock(ctx, "x")
			c.assertNoError(err)
			c.assertNoError(lock.Extend(ctx))
			c.assertNoError(lock.Unlock(lock.Context()))
			c.assertNoError(errOf(locker.Inspect(ctx, "x")))
		},
		"handed off": func(c *client, locker *redlock.Locker) {
			held := c.mustHoldAfterWaiting()
			runAfter(sec, func() { c.unlock(held) })
			c.assertNoError(locker.Do(context.WithValue(background, contextKey{}, locker), "x", doNothing))
		},
		"waited for a plain release": func(c *client, locker *redlock.Locker) {
			held := c.mustTryLockAndSleep()
			runAfter(sec, func() { c.unlock(held) })
			c.assertNoError(locker.Do(context.WithValue(background, contextKey{}, locker), "x", doNothing))
		},
		"gave up": func(c *client, locker *redlock.Locker) {
			held := c.mustTryLockAndSleep()
			c.assertErrorIs(errOf(locker.Lock(context.WithValue(background, contextKey{}, locker), "x", redlock.Wait(sec))),
				redlock.ErrHeld)
			c.unlock(held)
		},
	}, func(c *client, use func(*client, *redlock.Locker)) {
		fixture := c.newUnclosedFixture()
		use(c, fixture.newLocker())
		fixture.assertClosedAfterGC()
		fixture.assertEqual("unexpected events", fixture.events(redlock.NodeDown, redlock.LockLost), "[]")
		c.assertNoOwnKeys()
	})
}

// With a short MaxTTL, a distant node always has a periodic check to answer.
func TestDroppedLockerClosesOnDistantNode(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		fixture := c.newUnclosedFixture()
		c.embedded.Node(0).Delay(150 * ms)
		fixture.newLocker(redlock.WithTTL(sec), redlock.WithMaxTTL(sec), redlock.WithNodeTimeout(400*ms))
		fixture.assertClosedAfterGC()
	})
}

func TestWhatKeepsALockerOpen(t *testing.T) {
	forEachCase(t, embeddedNodes(3), map[string]func(c *client, locker *redlock.Locker) (use func() error){
		"a copy": func(_ *client, locker *redlock.Locker) func() error {
			copied := new(redlock.Locker)
			copyLocker(copied, locker)
			return func() error { return copied.Do(background, "x", doNothing) }
		},
		"Semaphore": func(_ *client, locker *redlock.Locker) func() error {
			s := locker.Semaphore("s", 2)
			return func() error { return s.Do(background, doNothing) }
		},
		"Set": func(_ *client, locker *redlock.Locker) func() error {
			s := multilock.New(locker, "x", "y")
			return func() error { return s.Do(background, func(context.Context, *multilock.Lock) error { return nil }) }
		},
		"a held Lock": func(c *client, locker *redlock.Locker) func() error {
			lock, err := locker.Lock(background, "x")
			c.assertNoError(err)
			return func() error { return lock.Unlock(background) }
		},
		"an unlocked Lock": func(c *client, locker *redlock.Locker) func() error {
			lock, err := locker.Lock(background, "x")
			c.assertNoError(err)
			c.unlock(lock)
			return func() error { return errOf(lock.Released(background)) }
		},
	}, func(c *client, keep func(*client, *redlock.Locker) func() error) {
		fixture := c.newUnclosedFixture()
		use := keep(c, fixture.newLocker())
		fixture.assertOpenAfterGC()
		c.assertNoError(use())
		fixture.assertClosedAfterGC()
	})
}

// The other groups ask group 0 before their first lock.
func TestLockerOfAGroupKeepsGroup0Open(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var watched []*unclosedFixture
		g, err := groups.New(2, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
			fixture := (&fleet{T: t, embedded: redlocktest.New(t, 1, redlocktest.Piped())}).newUnclosedFixture()
			watched = append(watched, fixture)
			return fixture.newLocker(inGroup), nil
		})
		watched[0].assertNoError(err)
		second := g.Lockers()[1]
		watched[0].assertOpenAfterGC()
		runtime.KeepAlive(second)
		watched[1].assertClosedAfterGC()
		watched[0].assertClosedAfterGC()
	})
}

func TestClosedLockerWithObserverThatRefersToItIsFreed(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		var isDropped func() bool
		func() {
			var locker *redlock.Locker
			locker = c.newUnclosedFixture().newLocker(redlock.WithObserver(func(context.Context, redlock.Event) {
				runtime.KeepAlive(&locker)
			}))
			isDropped = redlock.WatchAnchor(locker)
			c.assertNoError(locker.Close())
		}()
		time.Sleep(time.Minute) // The runtime keeps a stopped timer until it would have fired.
		collectGarbageAndWait()
		c.assertTrue(isDropped(), "the Locker is still in memory")
	})
}

func TestDroppedLockerKeepsItsLocks(t *testing.T) {
	embeddedNodes(3).subtest(t, "a forgotten lease", func(c *client) {
		fixture := c.newUnclosedFixture()
		c.assertNoError(errOf(fixture.newLocker().Lock(background, "x", redlock.Lease(time.Minute))))
		fixture.assertOpenAfterGC()
		c.sleepUntil(59 * sec)
		c.assertErrorIs(errOf(c.TryLock(background, "x")), redlock.ErrHeld)
		fixture.assertEqual("nodes removed", len(fixture.events(redlock.NodeRemoved)), 0)
		fixture.assertClosedAfterGC()
	})
	embeddedNodes(3).subtest(t, "a lock of which only Done is kept", func(c *client) {
		fixture := c.newUnclosedFixture()
		lock, err := fixture.newLocker().Lock(background, "x")
		c.assertNoError(err)
		done := lock.Context().Done()
		fixture.assertOpenAfterGC()
		time.Sleep(3 * defaultTTL)
		fixture.assertEqual("ended", fixture.events(redlock.LockLost, redlock.ReleaseEnded), "[]")
		c.assertNoError(c.ForceUnlock(background, "x"))
		<-done
		time.Sleep(defaultTTL)
		fixture.assertClosedAfterGC()
	})
}

func TestDroppedLockerRepeatsItsReleases(t *testing.T) {
	const lease = time.Minute
	dropInOutage := func(c *client, cut ...int) *unclosedFixture {
		fixture := c.newUnclosedFixture()
		lock, err := fixture.newLocker().Lock(background, "x", redlock.Lease(lease))
		c.assertNoError(err)
		time.Sleep(sec)
		for _, i := range cut {
			c.embedded.Node(i).Cut()
		}
		_ = lock.Unlock(background) // The result depends on how many nodes are partitioned.
		collectGarbageAndWait()
		time.Sleep(lease / 2)
		fixture.assertEqual("nodes removed", len(fixture.events(redlock.NodeRemoved)), 0)
		return fixture
	}
	forEachValue(t, embeddedNodes(3), [][]int{{0}, {0, 1, 2}}, func(c *client, cut []int) {
		fixture := dropInOutage(c, cut...)
		for _, i := range cut {
			c.embedded.Node(i).ResetConnections()
			c.embedded.Node(i).Mend()
		}
		time.Sleep(3 * sec)
		fixture.assertClosedAfterGC()
		c.assertTrue(c.keyExpiry(node0) <= c.elapsed(), "the key is left")
	})
	embeddedNodes(3).subtest(t, "until the key has expired", func(c *client) {
		fixture := dropInOutage(c, node0)
		time.Sleep(lease)
		fixture.assertClosedAfterGC()
	})
}

// callsByMethod has a call for each method of a Locker or Semaphore that takes a context.
var callsByMethod = map[string]func(locker *redlock.Locker) error{
	"Locker.Lock":     func(locker *redlock.Locker) error { return errOf(locker.Lock(background, "x")) },
	"Locker.TryLock":  func(locker *redlock.Locker) error { return errOf(locker.TryLock(background, "x")) },
	"Locker.RLock":    func(locker *redlock.Locker) error { return errOf(locker.RLock(background, "x")) },
	"Locker.TryRLock": func(locker *redlock.Locker) error { return errOf(locker.TryRLock(background, "x")) },
	"Locker.Do":       func(locker *redlock.Locker) error { return locker.Do(background, "x", doNothing) },
	"Locker.TryDo":    func(locker *redlock.Locker) error { return locker.TryDo(background, "x", doNothing) },
	"Locker.RDo":      func(locker *redlock.Locker) error { return locker.RDo(background, "x", doNothing) },
	"Locker.TryRDo":   func(locker *redlock.Locker) error { return locker.TryRDo(background, "x", doNothing) },
	"Locker.Resume":   func(locker *redlock.Locker) error { return errOf(locker.Resume(background, "x", foreignValue)) },
	"Locker.Release":  func(locker *redlock.Locker) error { return locker.Release(background, "x", foreignValue) },
	"Locker.Extend": func(locker *redlock.Locker) error {
		return errOf(locker.Extend(background, "x", foreignValue, defaultTTL))
	},
	"Locker.Bootstrap":      func(locker *redlock.Locker) error { return locker.Bootstrap(background) },
	"Locker.ForceBootstrap": func(locker *redlock.Locker) error { return locker.ForceBootstrap(background) },
	"Locker.SetMaxTTL":      func(locker *redlock.Locker) error { return errOf(locker.SetMaxTTL(background, 2*defaultTTL)) },
	"Locker.Ready":          func(locker *redlock.Locker) error { return locker.Ready(background) },
	"Locker.Inspect":        func(locker *redlock.Locker) error { return errOf(locker.Inspect(background, "x")) },
	"Locker.ForceUnlock":    func(locker *redlock.Locker) error { return locker.ForceUnlock(background, "x") },
	"Locker.List":           func(locker *redlock.Locker) error { return errOf(locker.List(background, "")) },
	"Semaphore.Acquire":     func(locker *redlock.Locker) error { return errOf(locker.Semaphore("s", 2).Acquire(background)) },
	"Semaphore.TryAcquire":  func(locker *redlock.Locker) error { return errOf(locker.Semaphore("s", 2).TryAcquire(background)) },
	"Semaphore.Do":          func(locker *redlock.Locker) error { return locker.Semaphore("s", 2).Do(background, doNothing) },
	"Semaphore.TryDo":       func(locker *redlock.Locker) error { return locker.Semaphore("s", 2).TryDo(background, doNothing) },
	"Semaphore.Inspect":     func(locker *redlock.Locker) error { return errOf(locker.Semaphore("s", 2).Inspect(background)) },
	"Semaphore.ForceUnlock": func(locker *redlock.Locker) error { return locker.Semaphore("s", 2).ForceUnlock(background) },
	"Set.Lock": func(locker *redlock.Locker) error {
		return errOf(multilock.New(locker, "x", "y").Lock(background))
	},
	"Lock.Unlock": func(locker *redlock.Locker) error {
		lock, _ := locker.Lock(background, "x")
		return lock.Unlock(background)
	},
	"Lock.Released": func(locker *redlock.Locker) error {
		lock, _ := locker.Lock(background, "x")
		_ = lock.Unlock(background)
		return errOf(lock.Released(background))
	},
}

// The garbage collector may free a receiver while its method runs. The Locker's anchor, the object whose collection
// closes a dropped Locker, must stay reachable until each call returns.
func TestCallKeepsItsLockerOpen(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for _, receiver := range []reflect.Type{reflect.TypeFor[*redlock.Locker](), reflect.TypeFor[*redlock.Semaphore]()} {
		for method := range receiver.Methods() {
			name := receiver.Elem().Name() + "." + method.Name
			takesContext := method.Type.NumIn() > 1 && method.Type.In(1) == reflect.TypeFor[context.Context]()
			if takesContext && callsByMethod[name] == nil && name != "Locker.Shutdown" {
				t.Errorf("callsByMethod lacks %s, which may need runtime.KeepAlive: see engine.Ref", name)
			}
		}
	}
	forEachCase(t, embeddedNodes(1), callsByMethod, func(c *client, call func(*redlock.Locker) error) {
		const delay = 20 * ms
		c.embedded.Node(0).Delay(delay)
		fixture := c.newUnclosedFixture()
		lockers := make(chan *redlock.Locker, 1)
		isDropped := func() func() bool {
			locker := fixture.newLocker()
			c.Cleanup(redlock.CloseWithoutAnchor(locker))
			lockers <- locker
			return redlock.WatchAnchor(locker)
		}()
		result := make(chan error, 1)
		go func() { result <- call(<-lockers) }()
		for synctest.Wait(); len(result) == 0; synctest.Wait() {
			runtime.GC()
			c.assertTrue(!isDropped(), "dropped after %v", c.elapsed())
			time.Sleep(delay)
		}
	})
}
