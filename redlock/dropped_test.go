package redlock_test

import (
	"context"
	"reflect"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func doNothing(context.Context, *redlock.Lock) error { return nil }

// Nothing that a Locker has done may leave a reference behind that keeps it open.
func TestDroppedLockerCloses(t *testing.T) {
	rows(t, scripted(3), map[string]func(c *client, l *redlock.Locker){
		"unused": func(*client, *redlock.Locker) {},
		"Do":     func(c *client, l *redlock.Locker) { c.ok(l.Do(background, "x", doNothing)) },
		"permit": func(c *client, l *redlock.Locker) { c.ok(l.Semaphore("s", 2).Do(background, doNothing)) },
		"set": func(c *client, l *redlock.Locker) {
			c.ok(multilock.New(l, "x", "y").Do(background, func(context.Context, *multilock.Lock) error { return nil }))
		},
		"the context has the Locker": func(c *client, l *redlock.Locker) {
			ctx := context.WithValue(background, key{}, l)
			k, err := l.Lock(ctx, "x")
			c.ok(err)
			c.ok(k.Extend(ctx))
			c.ok(k.Unlock(k.Context()))
			c.ok(errOf(l.Inspect(ctx, "x")))
		},
		"handed over": func(c *client, l *redlock.Locker) {
			held := c.hold()
			later(sec, func() { c.unlock(held) })
			c.ok(l.Do(context.WithValue(background, key{}, l), "x", doNothing))
		},
		"gave up": func(c *client, l *redlock.Locker) {
			held := c.hold()
			c.is(errOf(l.Lock(context.WithValue(background, key{}, l), "x", redlock.Wait(sec))), redlock.ErrHeld)
			c.unlock(held)
		},
	}, func(c *client, use func(*client, *redlock.Locker)) {
		u := c.unclosed()
		use(c, u.newLocker())
		u.wantClosed()
		u.same("alarms", u.events(redlock.NodeDown, redlock.LockLost, redlock.LockForgotten), "[]")
		c.empty()
	})
}

// With a short MaxTTL, a distant node always has a periodic check to answer.
func TestDroppedLockerClosesOnDistantNode(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		u := c.unclosed()
		c.embedded.Node(0).Delay(150 * ms)
		u.newLocker(redlock.WithTTL(sec), redlock.WithMaxTTL(sec), redlock.WithNodeTimeout(400*ms))
		u.wantClosed()
	})
}

func TestWhatKeepsALockerOpen(t *testing.T) {
	rows(t, scripted(3), map[string]func(c *client, l *redlock.Locker) (use func() error){
		"a copy": func(_ *client, l *redlock.Locker) func() error {
			copied := new(redlock.Locker)
			copyLocker(copied, l)
			return func() error { return copied.Do(background, "x", doNothing) }
		},
		"Semaphore": func(_ *client, l *redlock.Locker) func() error {
			s := l.Semaphore("s", 2)
			return func() error { return s.Do(background, doNothing) }
		},
		"Set": func(_ *client, l *redlock.Locker) func() error {
			s := multilock.New(l, "x", "y")
			return func() error { return s.Do(background, func(context.Context, *multilock.Lock) error { return nil }) }
		},
		"a held Lock": func(c *client, l *redlock.Locker) func() error {
			k, err := l.Lock(background, "x")
			c.ok(err)
			return func() error { return k.Unlock(background) }
		},
		"an unlocked Lock": func(c *client, l *redlock.Locker) func() error {
			k, err := l.Lock(background, "x")
			c.ok(err)
			c.unlock(k)
			return func() error { return errOf(k.Released(background)) }
		},
	}, func(c *client, keep func(*client, *redlock.Locker) func() error) {
		u := c.unclosed()
		use := keep(c, u.newLocker())
		u.wantOpen()
		c.ok(use())
		u.wantClosed()
	})
}

// The other groups ask group 0 before their first lock.
func TestLockerOfAGroupKeepsGroup0Open(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var watched []*unclosed
		g, err := groups.New(2, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
			u := (&fleet{T: t, embedded: redlocktest.New(t, 1, redlocktest.Piped())}).unclosed()
			watched = append(watched, u)
			return u.newLocker(inGroup), nil
		})
		watched[0].ok(err)
		second := g.Lockers()[1]
		watched[0].wantOpen()
		runtime.KeepAlive(second)
		watched[1].wantClosed()
		watched[0].wantClosed()
	})
}

func TestClosedLockerWithObserverThatRefersToItIsFreed(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		var isDropped func() bool
		func() {
			var l *redlock.Locker
			l = c.unclosed().newLocker(redlock.WithObserver(func(context.Context, redlock.Event) { runtime.KeepAlive(&l) }))
			isDropped = redlock.WatchAnchor(l)
			c.ok(l.Close())
		}()
		time.Sleep(time.Minute) // The runtime keeps a stopped timer until it would have fired.
		collectAndWait()
		c.that(isDropped(), "the Locker is still in memory")
	})
}

func TestDroppedLockerKeepsItsLocks(t *testing.T) {
	scripted(3).run(t, "a forgotten lease", func(c *client) {
		u := c.unclosed()
		c.ok(errOf(u.newLocker().Lock(background, "x", redlock.Lease(time.Minute))))
		u.wantOpen()
		c.at(59 * sec)
		c.is(errOf(c.TryLock(background, "x")), redlock.ErrHeld)
		u.same("nodes removed", len(u.events(redlock.NodeRemoved)), 0)
		u.wantClosed()
	})
	scripted(3).run(t, "a lock of which only Done is kept", func(c *client) {
		u := c.unclosed()
		k, err := u.newLocker().Lock(background, "x")
		c.ok(err)
		done := k.Context().Done()
		u.wantOpen()
		time.Sleep(3 * ttl)
		u.same("ended", u.events(redlock.LockLost, redlock.LockForgotten, redlock.ReleaseEnded), "[]")
		c.ok(c.ForceUnlock(background, "x"))
		<-done
		time.Sleep(ttl)
		u.wantClosed()
	})
}

func TestDroppedLockerRepeatsItsReleases(t *testing.T) {
	const lease = time.Minute
	dropInOutage := func(c *client, cut ...int) *unclosed {
		u := c.unclosed()
		k, err := u.newLocker().Lock(background, "x", redlock.Lease(lease))
		c.ok(err)
		time.Sleep(sec)
		for _, i := range cut {
			c.embedded.Node(i).Cut()
		}
		_ = k.Unlock(background) // The result depends on how many nodes are cut off.
		collectAndWait()
		time.Sleep(lease / 2)
		u.same("nodes removed", len(u.events(redlock.NodeRemoved)), 0)
		return u
	}
	each(t, scripted(3), [][]int{{0}, {0, 1, 2}}, func(c *client, cut []int) {
		u := dropInOutage(c, cut...)
		for _, i := range cut {
			c.embedded.Node(i).ResetConnections()
			c.embedded.Node(i).Mend()
		}
		time.Sleep(3 * sec)
		u.wantClosed()
		c.that(c.expiry(0) <= c.elapsed(), "the key is left")
	})
	scripted(3).run(t, "until the key has expired", func(c *client) {
		u := dropInOutage(c, 0)
		time.Sleep(lease)
		u.wantClosed()
	})
}

// callsByMethod has a call for each method of a Locker or Semaphore that takes a context.
var callsByMethod = map[string]func(l *redlock.Locker) error{
	"Locker.Lock":           func(l *redlock.Locker) error { return errOf(l.Lock(background, "x")) },
	"Locker.TryLock":        func(l *redlock.Locker) error { return errOf(l.TryLock(background, "x")) },
	"Locker.RLock":          func(l *redlock.Locker) error { return errOf(l.RLock(background, "x")) },
	"Locker.TryRLock":       func(l *redlock.Locker) error { return errOf(l.TryRLock(background, "x")) },
	"Locker.Do":             func(l *redlock.Locker) error { return l.Do(background, "x", doNothing) },
	"Locker.TryDo":          func(l *redlock.Locker) error { return l.TryDo(background, "x", doNothing) },
	"Locker.RDo":            func(l *redlock.Locker) error { return l.RDo(background, "x", doNothing) },
	"Locker.TryRDo":         func(l *redlock.Locker) error { return l.TryRDo(background, "x", doNothing) },
	"Locker.Resume":         func(l *redlock.Locker) error { return errOf(l.Resume(background, "x", stranger)) },
	"Locker.Release":        func(l *redlock.Locker) error { return l.Release(background, "x", stranger) },
	"Locker.Extend":         func(l *redlock.Locker) error { return errOf(l.Extend(background, "x", stranger, ttl)) },
	"Locker.Bootstrap":      func(l *redlock.Locker) error { return l.Bootstrap(background) },
	"Locker.ForceBootstrap": func(l *redlock.Locker) error { return l.ForceBootstrap(background) },
	"Locker.SetMaxTTL":      func(l *redlock.Locker) error { return errOf(l.SetMaxTTL(background, 2*ttl)) },
	"Locker.Ready":          func(l *redlock.Locker) error { return l.Ready(background) },
	"Locker.Inspect":        func(l *redlock.Locker) error { return errOf(l.Inspect(background, "x")) },
	"Locker.ForceUnlock":    func(l *redlock.Locker) error { return l.ForceUnlock(background, "x") },
	"Locker.List":           func(l *redlock.Locker) error { return errOf(l.List(background, "")) },
	"Semaphore.Acquire":     func(l *redlock.Locker) error { return errOf(l.Semaphore("s", 2).Acquire(background)) },
	"Semaphore.TryAcquire":  func(l *redlock.Locker) error { return errOf(l.Semaphore("s", 2).TryAcquire(background)) },
	"Semaphore.Do":          func(l *redlock.Locker) error { return l.Semaphore("s", 2).Do(background, doNothing) },
	"Semaphore.TryDo":       func(l *redlock.Locker) error { return l.Semaphore("s", 2).TryDo(background, doNothing) },
	"Semaphore.Inspect":     func(l *redlock.Locker) error { return errOf(l.Semaphore("s", 2).Inspect(background)) },
	"Semaphore.ForceUnlock": func(l *redlock.Locker) error { return l.Semaphore("s", 2).ForceUnlock(background) },
	"Set.Lock":              func(l *redlock.Locker) error { return errOf(multilock.New(l, "x", "y").Lock(background)) },
	"Lock.Unlock": func(l *redlock.Locker) error {
		k, _ := l.Lock(background, "x")
		return k.Unlock(background)
	},
	"Lock.Released": func(l *redlock.Locker) error {
		k, _ := l.Lock(background, "x")
		_ = k.Unlock(background)
		return errOf(k.Released(background))
	},
}

// The garbage collector may free a receiver while its method runs.
func TestCallKeepsItsLockerOpen(t *testing.T) {
	for _, receiver := range []reflect.Type{reflect.TypeFor[*redlock.Locker](), reflect.TypeFor[*redlock.Semaphore]()} {
		for method := range receiver.Methods() {
			name := receiver.Elem().Name() + "." + method.Name
			takesContext := method.Type.NumIn() > 1 && method.Type.In(1) == reflect.TypeFor[context.Context]()
			if takesContext && callsByMethod[name] == nil && name != "Locker.Shutdown" {
				t.Errorf("callsByMethod lacks %s, which may need runtime.KeepAlive: see engine.Ref", name)
			}
		}
	}
	rows(t, scripted(1), callsByMethod, func(c *client, call func(*redlock.Locker) error) {
		const delay = 20 * ms
		c.embedded.Node(0).Delay(delay)
		u := c.unclosed()
		lockers := make(chan *redlock.Locker, 1)
		isDropped := func() func() bool {
			l := u.newLocker()
			c.Cleanup(redlock.CloseWithoutAnchor(l))
			lockers <- l
			return redlock.WatchAnchor(l)
		}()
		result := make(chan error, 1)
		go func() { result <- call(<-lockers) }()
		for synctest.Wait(); len(result) == 0; synctest.Wait() {
			runtime.GC()
			c.that(!isDropped(), "dropped after %v", c.elapsed())
			time.Sleep(delay)
		}
	})
}

// A closed client that follows Sentinel cannot dial, so its node needs the connection that is open.
func TestClosedFailoverClientKeepsItsConnection(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		u := c.unclosed()
		u.programs[0].Options().Addr = userclient.FailoverAddr
		l := u.newLocker(redlock.WithoutRestartGuard())
		defer l.Close()
		c.ok(l.Do(background, "x", doNothing))
		u.closeClients()
		traffic := u.traffic[0]
		dials := traffic.dials.Load()
		time.Sleep(5 * sec)
		writes := traffic.writes.Load()
		time.Sleep(time.Minute)
		c.same("writes", traffic.writes.Load(), writes)
		c.ok(errOf(l.Inspect(background, "x")))
		c.ok(l.ForceUnlock(background, "x"))
		c.same("dials", traffic.dials.Load(), dials)
	})
}
