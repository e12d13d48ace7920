package probe

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// The schedules about progress (C3) and cost (C4). Nothing is broken in them.

// waits has 2 wait for a lock that 1 holds for so long.
func waits(w *world, long time.Duration) error {
	c, err := w.clients(2, rules{tells: true})
	if err != nil {
		return err
	}
	first, err := c[0].must(w, workload.How{})
	if err != nil {
		return err
	}
	c[1].Patience = long + 2*ttl
	got := make(chan *hold, 1)
	go func() { got <- c[1].try(w, workload.How{}) }()
	time.Sleep(long)
	first.unlock()
	(<-got).unlock()
	return nil
}

// deafWaiter: 2 waits, and 1 lets go soon.
func deafWaiter(w *world, _ bool) error { return waits(w, timeout) }

// looksOn: 2 waits for long.
func looksOn(w *world, _ bool) error {
	err := waits(w, 2*ttl)
	w.loads()
	return err
}

// sitsOut: all nodes forget, and 1 waits until they vote again.
func sitsOut(w *world, _ bool) error {
	c, err := w.client(1, rules{})
	if err != nil {
		return err
	}
	c.to(func(l *link) { l.there = time.Millisecond }, 1, 2, 3, 4, 5) // or no time would pass
	for n := range nodes {
		if err := w.flush(n + 1); err != nil {
			return err
		}
	}
	c.Patience = 3 * ttl
	k, err := c.must(w, workload.How{})
	k.unlock()
	w.loads()
	return err
}

// crowdSitsOut: three nodes are out of reach, and 50 clients of one Locker wait for their names.
func crowdSitsOut(w *world, _ bool) error {
	first, err := w.client(1, rules{})
	if err != nil {
		return err
	}
	first.to(cut, 1, 2, 3)
	time.AfterFunc(4*ttl, func() { first.to(mend, 1, 2, 3) })
	errs := make([]error, 50)
	var crowd sync.WaitGroup
	for i := range errs {
		c, _ := w.client(i+2, rules{like: first})
		c.Patience = 5 * ttl
		crowd.Go(func() {
			var k *hold
			k, errs[i] = c.mustName(w, fmt.Sprint(name, i), workload.How{})
			k.unlock()
		})
	}
	crowd.Wait()
	w.loads()
	return errors.Join(errs...)
}

// leaves: 1 locks, unlocks, and is closed.
func leaves(w *world, _ bool) error {
	c, err := w.client(1, rules{})
	if err != nil {
		return err
	}
	k, err := c.must(w, workload.How{})
	if err != nil {
		return err
	}
	k.unlock()
	err = c.locker.Close()
	w.leftovers()
	return err
}

// loads records what the nodes had to do until now.
func (w *world) loads() {
	sent := make([]int64, nodes)
	for i, l := range w.links {
		sent[i%nodes] += l.sent.Load()
	}
	for i, n := range sent {
		w.log.Add(history.Record{Kind: history.Load, Nodes: []int{i + 1}, Return: w.log.Now(), Value: n})
	}
}

// braces: 1 holds the lock, and 2 waits for it. 3 wants the name that is the same but
// for the braces around it.
func braces(w *world, _ bool) error {
	c, err := w.clients(3, rules{tells: true})
	if err != nil {
		return err
	}
	first, err := c[0].must(w, workload.How{})
	if err != nil {
		return err
	}
	got := make(chan *hold, 1)
	c[1].Patience = 4 * ttl
	go func() { got <- c[1].try(w, workload.How{}) }()
	time.Sleep(timeout)
	c[2].Patience = 2 * ttl
	c[2].tryName(w, "{"+name+"}", workload.How{Fair: true}).unlock()
	first.unlock()
	(<-got).unlock()
	return nil
}
