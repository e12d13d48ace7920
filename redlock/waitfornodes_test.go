package redlock_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// jobTry is a try that unlocks at once, as for a short job.
type jobTry func(c *client, opts ...redlock.LockOption) error

func jobOf(take way) jobTry {
	return func(c *client, opts ...redlock.LockOption) error {
		k, err := take(c, background, opts...)
		if err != nil {
			return err
		}
		return k.Unlock(background)
	}
}

var exclusiveJobTries = map[string]jobTry{
	"TryLock":    jobOf(trying),
	"Wait(0)":    jobOf(locking.with(redlock.Wait(0))),
	"TryAcquire": jobOf(tryAcquiring(1)),
	"set": func(c *client, opts ...redlock.LockOption) error {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background, opts...)
		if err != nil {
			return err
		}
		return set.Unlock(background)
	},
}

// countRuns has each host try the job at once, and returns how many have run it.
func countRuns(hosts []*client, try jobTry, opts ...redlock.LockOption) int32 {
	var runs atomic.Int32
	var tries sync.WaitGroup
	for _, host := range hosts {
		tries.Go(func() {
			err := try(host, opts...)
			if err == nil {
				runs.Add(1)
			} else if !errors.Is(err, redlock.ErrHeld) {
				host.Errorf("a host got %v", err)
			}
		})
	}
	tries.Wait()
	return runs.Load()
}

func TestOneHostRunsAJobAfterAQuarantine(t *testing.T) {
	for _, n := range []int{1, 3} {
		rows(t, setup{n: n, scripts: true, blank: true}, exclusiveJobTries, func(c *client, try jobTry) {
			hosts := []*client{c, c.plain(), c.plain(every(700 * ms)), c.plain(every(time.Hour))}
			c.same("runs", countRuns(hosts, try, redlock.WaitForNodes(time.Minute), redlock.MinHold(10*ms)), 1)
			c.within(ttl, ttl+2*sec)
		})
	}
}

func TestOneHostRunsAJobAfterAnOutage(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	type outage struct {
		begin, end func(*redlocktest.Node)
		lasts      time.Duration
	}
	outages := map[string]outage{
		"restart that outlasts the MinHold": {(*redlocktest.Node).Kill, func(n *redlocktest.Node) { _ = n.RestartEmpty() }, 35 * sec},
		"stall":                             {(*redlocktest.Node).Pause, (*redlocktest.Node).Resume, 8 * sec},
	}
	for _, n := range []int{1, 3} {
		rows(t, scripted(n), outages, func(c *client, o outage) {
			hosts := []*client{c.plain(), c.plain(), c.plain()}
			for _, n := range c.embedded.Nodes() {
				o.begin(n)
				time.AfterFunc(o.lasts, func() { o.end(n) })
			}
			c.same("runs", countRuns(hosts, jobOf(trying), redlock.WaitForNodes(time.Minute), redlock.MinHold(30*sec)), 1)
		})
	}
}

func TestAHostThatWasCutOffRepeatsNoRun(t *testing.T) {
	rows(t, modelled(3), map[string]strike{"dead": dead, "hung": hung}, func(c *client, fault strike) {
		late := c.client()
		late.set(fault)
		late.setAfter(2*sec, well)
		c.unlock(c.get(trying, redlock.MinHold(sec)))
		err := late.err(trying, redlock.WaitForNodes(time.Minute), redlock.MinHold(sec))
		c.is(err, redlock.ErrNoQuorum)
		c.says(err, "half of MinHold")
	})
	scripted(1).run(t, "a grant after a stall would come too late", func(c *client) {
		late := c.plain()
		c.embedded.Node(0).Pause()
		time.AfterFunc(2*sec, c.embedded.Node(0).Resume)
		c.says(late.err(trying, redlock.WaitForNodes(time.Minute), redlock.MinHold(sec)), "half of MinHold")
	})
}

func TestAKeyOnTheOnlyNodeThatVotes(t *testing.T) {
	modelled(3).run(t, "an old one is a holder's", func(c *client) {
		c.seize(2*sec, 0)
		c.set(faulty(node.ErrQuarantine), 1, 2)
		c.is(c.err(trying, redlock.WaitForNodes(time.Minute)), redlock.ErrHeld, node.ErrQuarantine)
		c.within(0, sec)
	})
	modelled(3).run(t, "a fresh one may be that of a failed round", func(c *client) {
		c.seize(ttl, 0)
		c.set(faulty(node.ErrQuarantine), 1, 2)
		c.setAfter(50*ms, well)
		c.get(trying, redlock.WaitForNodes(time.Minute))
	})
}

func TestWaitForNodes(t *testing.T) {
	each(t, modelled(3), []string{"TryLock", "TryRLock"}, func(c *client, name string) {
		try := map[string]way{"TryLock": trying, "TryRLock": tryReading}[name].with(redlock.WaitForNodes(5 * sec))
		c.set(dead, 0, 1)
		c.is(c.err(try), redlock.ErrNoQuorum)
		c.within(5*sec, 5*sec+10*ms)

		c.start()
		c.setAfter(2*sec, well)
		c.unlock(c.get(try))
		c.within(2*sec, 3*sec)

		c.at(4 * sec)
		c.seize(time.Minute)
		c.start()
		c.is(c.err(try), redlock.ErrHeld)
		c.within(0, 10*ms)
	})
	modelled(3).run(t, "what ends the wait early", func(c *client) {
		c.is(c.err(trying, redlock.WaitForNodes(-1)), redlock.ErrConfig)
		c.set(dead)
		c.is(errOf(trying(c, c.ending(sec), redlock.WaitForNodes(time.Hour))), context.DeadlineExceeded, redlock.ErrNoQuorum)
		c.set(well)
		c.set(broken(errOwn))
		c.start()
		c.says(c.err(trying, redlock.WaitForNodes(time.Hour)), errOwn.Error())
		c.within(0, sec)
	})
}
