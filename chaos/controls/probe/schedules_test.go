package probe

import (
	"fmt"
	"os"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
)

// schedule shows the flaw of the control of its name. on says that the control
// is on; where it is an option, and no changed line, the schedule puts it on.
type schedule struct {
	name     string
	play     func(w *world, on bool) error
	real     bool // on processes; else in a bubble
	unfenced bool // its locks have no tokens
	progress bool // it has nothing in the way of who wants a free name: C3 is claimed
	cost     bool // it counts what the nodes have to do: C4 is claimed
}

var schedules = []schedule{
	{name: "half is enough", play: half},
	{name: "no restart guard", play: noGuard},
	{name: "guard by uptime", play: byUptime, real: true, unfenced: true},
	{name: "fast nodes", play: fastNodes},
	{name: "full TTL from reply", play: fullTTL},
	{name: "wall clock", play: wallClock},
	{name: "DEL without compare", play: plainDel},
	{name: "one value", play: oneValue},
	{name: "minority renewal", play: minorityRenewal},
	{name: "unfenced store", play: unfencedStore},
	{name: "no roll-back", play: noRollBack},
	{name: "unguarded repair", play: unguardedRepair},
	{name: "no write-back", play: noWriteBack},
	{name: "TTL beyond MaxTTL", play: tooLong},
	{name: "MaxTTL not learnt", play: shortGuess, unfenced: true},
	{name: "least quarantine only", play: oldSnapshots},
	{name: "no least quarantine", play: allLost},
	{name: "longer locks forgotten", play: lowered},
	{name: "naive Bootstrap", play: naiveBootstrap},
	{name: "early floor", play: earlyFloor},
	{name: "validity from the message", play: toldLate},
	{name: "late message", play: toldTooLate},
	{name: "hand-over by a minority", play: minorityHandOver},
	{name: "counter semaphore", play: counter, unfenced: true},
	{name: "readers without expiry", play: deadReader},
	{name: "sets without order", play: noOrder},
	{name: "renewal beside a double", play: besideDouble},
	{name: "keys go with the loss", play: lostEarly},
	{name: "floor without a lead", play: lowFloor},
	{name: "quarantine without end", play: oneTry},
	{name: "detached and forgotten", play: detachedForgotten},
	{name: "deaf waiter", play: deafWaiter, progress: true},
	{name: "a minority is left", play: leaves},
	{name: "inner handle forgotten", play: nested},
	{name: "TTL for Lease", play: shortLease},
	{name: "outer handle forgotten", play: innerFirst},
	{name: "Downgrade in two steps", play: between},
	{name: "one permit too many", play: oneMore},
	{name: "Do goes on", play: obeys},
	{name: "TTL for ExtendFor", play: extendedFor},
	{name: "MaxHold unheeded", play: hangs},
	{name: "Fair unheeded", play: overtaken},
	{name: "one queue for two names", play: braces, progress: true},
	{name: "wait without a pause", play: sitsOut, cost: true},
	{name: "no gate", play: crowdSitsOut, cost: true},
	{name: "fast looks", play: looksOn, cost: true},
	{name: "restart unseen", play: idleRestart, progress: true},
	{name: "floor of its own", play: rolling},
	{name: "backup for a restart", play: backups, progress: true},
	{name: "sleep unnoticed", play: asleep},
	{name: "settings forgotten", play: oldSnapshots},
	{name: "clock set forward", play: clockForward},
	{name: "clock set back", play: clockBack},
	{name: "settled alone", play: settledAlone},
	{name: "replica out of sight", play: twoMasters, real: true},
	{name: "server with two votes", play: listedTwice},
	{name: "strangers believed", play: strayPool},
	{name: "claims for ever", play: exchanged, progress: true},
	{name: "permits for a lock", play: inPermits},
	{name: "hand-over without a token", play: fromUnfenced},
	{name: "half a Downgrade left", play: halfDowngraded},
	{name: "old clocks", play: oldClocks, progress: true},
}

// half: 1 reaches two nodes of five, 2 reaches all.
func half(w *world, _ bool) error {
	c, err := w.clients(2, rules{})
	if err != nil {
		return err
	}
	c[0].to(cut, 3, 4, 5)
	first := c[0].try(w, workload.How{})
	second, err := c[1].must(w, workload.How{})
	second.unlock()
	first.unlock()
	return err
}

// onThree gives client 1 the lock on nodes 1 to 3.
func onThree(w *world, c *client, how workload.How) (*hold, error) {
	c.to(cut, 4, 5)
	h, err := c.must(w, how)
	c.to(mend, 4, 5)
	return h, err
}

// holderOnThree makes n clients, of which the first has the lock on nodes 1 to 3.
func holderOnThree(w *world, n int, r rules, how workload.How) ([]*client, *hold, error) {
	c, err := w.clients(n, r)
	if err != nil {
		return nil, nil, err
	}
	first, err := onThree(w, c[0], how)
	return c, first, err
}

// fastNodes: the keys of 1 run out early on three nodes, 2 waits for them. The
// clocks are as fast as the drift allows, or twice as fast.
func fastNodes(w *world, on bool) error {
	c, err := w.clients(2, rules{})
	if err != nil {
		return err
	}
	rate := 1 / (1 - 0.01)
	if on {
		rate = 2
	}
	c[0].to(func(l *link) { l.fast = rate }, 1, 2, 3)
	first, err := c[0].must(w, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	return c[1].after(w, first)
}

// fullTTL: the nodes' replies to 1 take a while, 2 waits for its keys to end.
func fullTTL(w *world, _ bool) error {
	c, err := w.clients(2, rules{})
	if err != nil {
		return err
	}
	c[0].to(func(l *link) { l.back = timeout / 2 }, 1, 2, 3, 4, 5)
	first, err := c[0].must(w, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	return c[1].after(w, first)
}

// wallStep is read by the control "wall clock": by how much the wall clock was
// stepped. (Nobody can step the one that a Go program sees, and no other
// program.)
const wallStep = "REDLOCK_CONTROL_WALL_STEP"

// wallClock: 1 holds, its wall clock steps back by an hour, 2 waits.
func wallClock(w *world, _ bool) error {
	c, first, err := w.held(workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	if err := os.Setenv(wallStep, "-1h"); err != nil {
		return err
	}
	defer os.Unsetenv(wallStep)
	c[1].Patience = 2 * ttl
	second, err := c[1].must(w, workload.How{Lease: ttl})
	first.unlock()
	second.unlock()
	return err
}

// plainDel: 1 holds. 2 gives up while its requests are on their way, and rolls
// back. 3 tries.
func plainDel(w *world, _ bool) error {
	c, err := w.clients(3, rules{})
	if err != nil {
		return err
	}
	first, err := c[0].must(w, workload.How{})
	if err != nil {
		return err
	}
	c[1].to(func(l *link) { l.there = timeout / 5 }, 1, 2, 3, 4, 5)
	c[1].Patience = timeout / 20
	if c[1].try(w, workload.How{}) != nil {
		return fmt.Errorf("%w: client 2 got the lock", errPremise)
	}
	time.Sleep(timeout / 2) // for the roll-back
	third := c[2].try(w, workload.How{})
	third.unlock()
	first.unlock()
	return nil
}

// oneValue: two goroutines of one process want the lock.
func oneValue(w *world, _ bool) error {
	a, err := w.client(1, rules{})
	if err != nil {
		return err
	}
	b, err := w.client(2, rules{like: a})
	if err != nil {
		return err
	}
	first, err := a.must(w, workload.How{})
	if err != nil {
		return err
	}
	second := b.try(w, workload.How{})
	second.unlock()
	first.unlock()
	return nil
}

// minorityRenewal: 1 holds and renews. Three nodes restart empty, 2 waits until
// they vote again.
func minorityRenewal(w *world, _ bool) error {
	c, first, err := w.held(workload.How{})
	if err != nil {
		return err
	}
	c[0].to(func(l *link) { l.back = timeout / 10 }, 1, 2, 3) // who refuses answers last
	for i := range 3 {
		if err := w.fleet.Node(i).RestartEmpty(); err != nil {
			return err
		}
	}
	c[1].Patience = 5 * ttl
	second, err := c[1].must(w, workload.How{})
	first.unlock()
	second.unlock()
	return err
}

// unfencedStore: 1 reads, is stopped for longer than its lease, and writes
// without a look at the lock. Meanwhile 2 reads and writes.
func unfencedStore(w *world, on bool) error {
	w.store.Checks = !on
	c, first, err := w.held(workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	read := c[0].Read(w.ctx, name, first.k.Token())
	time.Sleep(ttl)
	c[1].Patience = ttl
	second, err := c[1].must(w, workload.How{})
	if err != nil {
		return err
	}
	c[1].Write(w.ctx, c[1].Read(w.ctx, name, second.k.Token()))
	second.unlock()
	c[0].Write(w.ctx, read)
	first.unlock()
	return nil
}
