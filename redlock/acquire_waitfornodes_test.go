package redlock_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// jobFunc acquires a lock without waiting for a holder and unlocks it immediately, like a short scheduled job.
type jobFunc func(c *client, opts ...redlock.LockOption) error

func jobOf(acquire acquireFunc) jobFunc {
	return func(c *client, opts ...redlock.LockOption) error {
		lock, err := acquire(c, background, opts...)
		if err != nil {
			return err
		}
		return lock.Unlock(background)
	}
}

var exclusiveJobs = map[string]jobFunc{
	"TryLock":    jobOf(tryLock),
	"Wait(0)":    jobOf(blockingLock.with(redlock.Wait(0))),
	"TryAcquire": jobOf(tryAcquirePermit(1)),
	"multi-lock": func(c *client, opts ...redlock.LockOption) error {
		set, err := multilock.New(c.Locker, "x", "y").TryLock(background, opts...)
		if err != nil {
			return err
		}
		return set.Unlock(background)
	},
}

// countRuns makes all hosts attempt the job concurrently, and returns how many ran it.
func countRuns(hosts []*client, try jobFunc, opts ...redlock.LockOption) int32 {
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

// New nodes do not vote for about defaultTTL (their quarantine). Four hosts wait concurrently; one must get the lock,
// and the others ErrHeld.
func TestOneHostRunsAJobAfterAQuarantine(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	for _, n := range []int{1, 3} {
		forEachCase(t, freshNodes(n), exclusiveJobs, func(c *client, try jobFunc) {
			hosts := []*client{
				c,
				c.newDirectClient(),
				c.newDirectClient(retryEvery(700 * ms)),
				c.newDirectClient(retryEvery(time.Hour)),
			}
			c.assertEqual("runs", countRuns(hosts, try, redlock.WaitForNodes(time.Minute), redlock.MinHold(10*ms)), 1)
			c.assertElapsedBetween(defaultTTL, defaultTTL+2*sec)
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
		"restart that outlasts the MinHold": {(*redlocktest.Node).Kill, func(n *redlocktest.Node) {
			_ = n.RestartEmpty()
		}, 35 * sec},
		"stall": {(*redlocktest.Node).Pause, (*redlocktest.Node).Resume, 8 * sec},
	}
	for _, n := range []int{1, 3} {
		forEachCase(t, embeddedNodes(n), outages, func(c *client, o outage) {
			hosts := []*client{c.newDirectClient(), c.newDirectClient(), c.newDirectClient()}
			for _, n := range c.embedded.Nodes() {
				o.begin(n)
				time.AfterFunc(o.lasts, func() { o.end(n) })
			}
			c.assertEqual("runs", countRuns(hosts, jobOf(tryLock), redlock.WaitForNodes(time.Minute), redlock.MinHold(30*sec)), 1)
		})
	}
}

// A host that reaches the nodes only after half of the MinHold must fail, because another host may already have run the
// job.
func TestPartitionedHostDoesNotRepeatAJob(t *testing.T) {
	forEachCase(t, modelNodes(3), map[string]linkFault{
		"refuses connections": refuseConnections,
		"drops requests":      dropRequests,
	}, func(c *client, fault linkFault) {
		late := c.newClient()
		late.setLinks(fault)
		late.setLinksAfter(2*sec, healthy)
		c.unlock(c.mustAcquire(tryLock, redlock.MinHold(sec)))
		err := late.acquireErr(tryLock, redlock.WaitForNodes(time.Minute), redlock.MinHold(sec))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "half of MinHold")
	})
	embeddedNodes(1).subtest(t, "a grant after a stall would come too late", func(c *client) {
		late := c.newDirectClient()
		c.embedded.Node(0).Pause()
		time.AfterFunc(2*sec, c.embedded.Node(0).Resume)
		c.assertErrorContains(late.acquireErr(tryLock, redlock.WaitForNodes(time.Minute), redlock.MinHold(sec)),
			"half of MinHold")
	})
}

func TestAgeOfKeyOnTheOnlyVotingNodeDecidesErrHeld(t *testing.T) {
	modelNodes(3).subtest(t, "an old one is a holder's", func(c *client) {
		c.plantForeignLock(2*sec, node0)
		c.setLinks(temporaryError(node.ErrQuarantine), node1, node2)
		c.assertErrorIs(c.acquireErr(tryLock, redlock.WaitForNodes(time.Minute)), redlock.ErrHeld, node.ErrQuarantine)
		c.assertElapsedBetween(0, sec)
	})
	modelNodes(3).subtest(t, "a fresh one may be that of a failed round", func(c *client) {
		c.plantForeignLock(defaultTTL, node0)
		c.setLinks(temporaryError(node.ErrQuarantine), node1, node2)
		c.setLinksAfter(50*ms, healthy)
		c.mustAcquire(tryLock, redlock.WaitForNodes(time.Minute))
	})
}

func TestWaitForNodes(t *testing.T) {
	forEachValue(t, modelNodes(3), []string{"TryLock", "TryRLock"}, func(c *client, name string) {
		try := map[string]acquireFunc{"TryLock": tryLock, "TryRLock": tryRLock}[name].with(redlock.WaitForNodes(5 * sec))
		c.setLinks(refuseConnections, node0, node1)
		c.assertErrorIs(c.acquireErr(try), redlock.ErrNoQuorum)
		c.assertElapsedBetween(5*sec, 5*sec+10*ms)

		c.resetStopwatch()
		c.setLinksAfter(2*sec, healthy)
		c.unlock(c.mustAcquire(try))
		c.assertElapsedBetween(2*sec, 3*sec)

		c.sleepUntil(4 * sec)
		c.plantForeignLock(time.Minute)
		c.resetStopwatch()
		c.assertErrorIs(c.acquireErr(try), redlock.ErrHeld)
		c.assertElapsedBetween(0, 10*ms)
	})
	modelNodes(3).subtest(t, "what ends the wait early", func(c *client) {
		c.assertErrorIs(c.acquireErr(tryLock, redlock.WaitForNodes(-1)), redlock.ErrConfig)
		c.setLinks(refuseConnections)
		c.assertErrorIs(errOf(tryLock(c, c.ctxWithTimeout(sec), redlock.WaitForNodes(time.Hour))),
			context.DeadlineExceeded, redlock.ErrNoQuorum)
		c.setLinks(healthy)
		c.setLinks(permanentError(errCustom))
		c.resetStopwatch()
		c.assertErrorContains(c.acquireErr(tryLock, redlock.WaitForNodes(time.Hour)), errCustom.Error())
		c.assertElapsedBetween(0, sec)
	})
}

// withGroupCountCheck returns an option that lets a Locker acquire locks only after confirm has returned nil. The
// confirm function replaces the check that group 0 agrees on the number of groups.
func withGroupCountCheck(confirm func() error) redlock.Option {
	check := func(context.Context, time.Duration) error { return confirm() }
	return settings.InGroup[redlock.Option](settings.Group{Count: 1, ConfirmLayoutOfGroup0: check})
}

// If locks are sharded over groups of nodes, group 0 must first confirm the number of groups. The test stubs that
// check: a mismatch fails the call, and an outage makes it wait.
func TestNoRequestsUntilGroupCountIsConfirmed(t *testing.T) {
	variants := map[string]acquireFunc{
		"Lock":                      blockingLock,
		"Fair":                      fairLock,
		"TryLock with WaitForNodes": tryLock.with(redlock.WaitForNodes(time.Hour)),
	}
	forEachCase(t, embeddedNodes(1), variants, func(f *client, acquire acquireFunc) {
		wrong := f.newClient(withGroupCountCheck(func() error { return errs.Because(redlock.ErrConfig, "another number") }))
		f.assertErrorIs(wrong.acquireErr(acquire), redlock.ErrConfig)
		f.assertErrorIs(wrong.Ready(background), redlock.ErrConfig)
		f.assertEqual("requests", wrong.totalRequests(), 0)

		// While group 0 has no majority, the call waits.
		var confirmed atomic.Bool
		c := f.newClient(withGroupCountCheck(func() error {
			if confirmed.Load() {
				return nil
			}
			return errs.Because(redlock.ErrNoQuorum, "group 0 is down")
		}))
		pending := c.enqueueWaiter(acquire)
		pending.requireWaiting()
		f.assertEqual("requests", c.totalRequests(), 0)
		confirmed.Store(true)
		f.unlockAndAssertClean(pending.waitForLock())
	})
}

func TestWaitForNodesDoesNotProbeUntilGroupCountIsConfirmed(t *testing.T) {
	modelNodes(3).run(t, func(f *client) {
		c := f.newClient(withGroupCountCheck(func() error { return errs.Because(redlock.ErrNoQuorum, "group 0 is down") }))
		err := c.acquireErr(tryLock, redlock.MinHold(100*ms), redlock.WaitForNodes(300*ms))
		c.assertErrorIs(err, redlock.ErrNoQuorum)
		c.assertErrorContains(err, "group 0 is down")
		c.assertEqual("requests", c.totalRequests(), 0)
	})
}

func TestWaitForNodesReportsDeadlineDuringProbe(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		c.setLinks(dropRequests)
		c.assertErrorIs(errOf(tryLock(c, c.ctxWithTimeout(400*ms), redlock.MinHold(100*ms), redlock.WaitForNodes(time.Hour))),
			context.DeadlineExceeded, redlock.ErrNoQuorum)
		c.assertElapsed(400 * ms)
	})
}
