package probe

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// noGuard: 1 holds on nodes 1 to 3, node 3 restarts empty, 2 tries.
func noGuard(w *world, on bool) error {
	c, first, err := holderOnThree(w, 2, rules{unguarded: on}, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	if err := w.fleet.Node(2).RestartEmpty(); err != nil {
		return err
	}
	second := c[1].try(w, workload.How{})
	second.unlock()
	first.unlock()
	return nil
}

// byUptime: 1 holds on nodes 1 to 3. Node 3 restarts empty, and before anybody
// can see it its wall clock steps ahead by an hour. 2 tries.
func byUptime(w *world, _ bool) error {
	c, err := w.clients(2, rules{unfenced: true})
	if err != nil {
		return err
	}
	for _, one := range c { // a busy machine may keep real nodes from answering
		one.Patience = w.ttl() / 4
	}
	first, err := onThree(w, c[0], workload.How{Lease: w.ttl()})
	if err != nil {
		return err
	}
	third := w.fleet.Node(2)
	third.Cut()
	if err := errors.Join(third.RestartEmpty(), third.SetClock(time.Hour)); err != nil {
		return err
	}
	for !strings.Contains(third.Client().Info(w.ctx, "server").Val(), "uptime_in_seconds:36") {
		time.Sleep(5 * time.Millisecond) // it looks ten times a second
	}
	third.Mend()
	second := c[1].try(w, workload.How{})
	second.unlock()
	first.unlock()
	return nil
}

// unguardedRepair: 1 holds on nodes 1 to 3. 2 has 4 and 5 already, and its
// request to 3 is on the way when 4 is flushed. 1 extends: on 3 it cannot, on 4
// its value is missing. Then its key on 3 runs out, and 2 arrives there.
func unguardedRepair(w *world, _ bool) error {
	c, err := w.clients(2, rules{})
	if err != nil {
		return err
	}
	a, b := c[0], c[1]
	const lease = 4 * timeout
	first, err := onThree(w, a, workload.How{Lease: lease})
	if err != nil {
		return err
	}
	a.to(cut, 3)
	time.Sleep(lease - timeout*9/10)
	b.to(func(l *link) { l.there = timeout * 19 / 20 }, 3)
	b.Patience = ttl
	got := make(chan *hold)
	go func() { got <- b.try(w, workload.How{}) }()
	time.Sleep(timeout / 20)
	if err := w.flush(4); err != nil {
		return err
	}
	for range 2 { // the first repairs, the second counts
		ctx, stop := w.within(timeout / 10)
		_ = first.k.(*redlock.Lock).Extend(ctx)
		stop()
	}
	second := <-got
	if second == nil {
		return fmt.Errorf("%w: client 2 did not get the lock", errPremise)
	}
	second.unlock()
	first.unlock()
	return nil
}

// noWriteBack: the clock of 1 is ahead, and it reaches node 1 alone. 2 gets the
// lock on nodes 1 to 3, which differ about its token. Then 3, who reaches all
// but node 1.
func noWriteBack(w *world, _ bool) error {
	c, err := w.clients(3, rules{})
	if err != nil {
		return err
	}
	c[0].to(cut, 2, 3, 4, 5)
	c[0].to(func(l *link) { l.ahead = 30 * time.Second }, 1)
	if c[0].try(w, workload.How{}) != nil {
		return fmt.Errorf("%w: client 1 got the lock", errPremise)
	}
	time.Sleep(timeout) // for its roll-back
	second, err := onThree(w, c[1], workload.How{})
	if err != nil {
		return err
	}
	second.unlock()
	c[2].to(cut, 1)
	third, err := c[2].must(w, workload.How{})
	third.unlock()
	return err
}

// naiveBootstrap: 1 holds on nodes 1 to 3, node 3 is flushed, and 2 bootstraps
// before it tries, as a service does that calls it at every start.
func naiveBootstrap(w *world, _ bool) error {
	c, first, err := holderOnThree(w, 2, rules{}, workload.How{Lease: ttl})
	if err != nil {
		return err
	}
	if err := w.flush(3); err != nil {
		return err
	}
	_ = c[1].locker.Bootstrap(w.ctx) // refused
	second := c[1].try(w, workload.How{})
	second.unlock()
	first.unlock()
	return nil
}

// earlyFloor: node 5 forgets, and when its quarantine is over 1 reads the
// tokens of the others, but is stopped before it stores the floor. 2 does it in
// its place. 3, whose clock is ahead, locks on nodes 1, 2 and 5. Node 5 forgets
// again, and after its quarantine 1 goes on. 4 locks on nodes 3 to 5.
func earlyFloor(w *world, _ bool) error {
	c, err := w.clients(4, rules{})
	if err != nil {
		return err
	}
	use := func(c *client) error {
		h, err := c.mustName(w, "other", workload.How{})
		time.Sleep(timeout) // for the slowest node
		h.unlock()
		time.Sleep(timeout)
		return err
	}
	forget := func(admits *client) error {
		if err := w.flush(5); err != nil {
			return err
		}
		if err := use(admits); err != nil {
			return err
		}
		time.Sleep(ttl + timeout)
		return nil
	}
	c[0].to(func(l *link) { l.stop = op(node.Settle) }, 5)
	if err := forget(c[0]); err != nil {
		return err
	}
	for _, settles := range c[:2] {
		if err := use(settles); err != nil {
			return err
		}
	}
	if len(c[0].links[4].waiting) == 0 {
		return fmt.Errorf("%w: client 1 does not settle node 5", errPremise)
	}
	c[2].to(cut, 3, 4)
	c[2].to(func(l *link) { l.ahead = 30 * time.Second }, 1, 2, 3, 4, 5)
	third, err := c[2].must(w, workload.How{})
	third.unlock()
	if err != nil {
		return err
	}
	time.Sleep(timeout)
	if err := forget(c[1]); err != nil {
		return err
	}
	c[0].links[4].let()
	time.Sleep(timeout)
	c[3].to(func(l *link) { l.cut = op(node.Acquire) }, 1, 2)
	c[3].Patience = ttl
	fourth, err := c[3].must(w, workload.How{})
	fourth.unlock()
	return err
}
