package groups_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestWaitBoundsTheQuestionToGroup0(t *testing.T) {
	const wait = 400 * time.Millisecond
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		fleets = fleets[:2]
		want(t, open(t, fleets).Bootstrap(t.Context()), nil)
		g := open(t, fleets)
		name := nameIn(g, 1)
		locker := g.For(name)
		for _, n := range fleets[0].Nodes() {
			n.Pause()
		}
		calls := []func() error{
			func() error { return errOf(locker.Lock(t.Context(), name, redlock.Wait(wait), redlock.Fair())) },
			func() error { return errOf(locker.Lock(t.Context(), name, redlock.Wait(wait))) },
			func() error { return errOf(locker.TryLock(t.Context(), name, redlock.Wait(wait))) },
			func() error { return errOf(locker.Semaphore(name, 2).Acquire(t.Context(), redlock.Wait(wait))) },
		}
		for i, call := range calls {
			began := time.Now()
			want(t, call(), redlock.ErrNoQuorum, "group 0 must confirm")
			if took := time.Since(began); took > wait+wait/4 {
				t.Errorf("call %d took %v", i, took)
			}
		}

		// Nodes that answer are never cut short.
		for _, n := range fleets[0].Nodes() {
			n.Resume()
			n.Delay(10 * time.Millisecond)
		}
		want(t, errOf(open(t, fleets).For(name).Lock(t.Context(), name, redlock.Wait(time.Nanosecond))), nil)
	})
}

// A majority stalls. Neither the release of its lost round nor its probes may wait out that stall.
func TestWaitBoundsTheLaterStepsOfATry(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets[:1])
		want(t, g.Bootstrap(t.Context()), nil)
		fleets[0].Node(1).Pause()
		fleets[0].Node(2).Pause()
		began := time.Now()
		_, err := g.For("x").TryLock(t.Context(), "x",
			redlock.Wait(time.Millisecond), redlock.WaitForNodes(time.Second), redlock.MinHold(time.Second))
		want(t, err, redlock.ErrNoQuorum)
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("the try took %v", took)
		}
	})
}

// The first attempt uses up the Wait, so the second gives silent nodes only the node timeout.
func TestWaitOfATryForTwoGroupsCountsFromItsBeginning(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		fleets = fleets[:2]
		g := open(t, fleets)
		want(t, g.Bootstrap(t.Context()), nil)
		for _, n := range fleets[1].Nodes() {
			n.Pause()
		}
		began := time.Now()
		set := g.Set(nameIn(g, 0), nameIn(g, 1))
		_, err := set.TryLock(t.Context(), redlock.Wait(time.Second), redlock.WaitForNodes(1100*time.Millisecond))
		want(t, err, redlock.ErrNoQuorum)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the try took %v", took)
		}
	})
}

// The nodes stall after they have replaced the value, and before they get the release of the old one.
func TestWaitBoundsTheLastStepOfResume(t *testing.T) {
	inBubble(t, func(t *testing.T, fleets []*redlocktest.Fleet) {
		g := open(t, fleets[:1])
		want(t, g.Bootstrap(t.Context()), nil)
		lock, err := g.For("x").Lock(t.Context(), "x")
		want(t, err, nil)
		for _, n := range fleets[0].Nodes() {
			n.Delay(10 * time.Millisecond)
			time.AfterFunc(15*time.Millisecond, n.Pause)
		}
		began := time.Now()
		want(t, errOf(g.For("x").Resume(t.Context(), "x", lock.Value(), redlock.Wait(time.Second))), nil)
		if took := time.Since(began); took != time.Second {
			t.Errorf("Resume took %v", took)
		}
	})
}
