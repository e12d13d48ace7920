package acceptance_test

// Tests in real time mostly wait, and bubbles compute without a pause. So each kind has a limit of its own, and both
// run side by side, unless there is only one processor. That is always so with the race detector.

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/test/racecrash"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

var (
	// bubbleSlots leaves half of the processors to the tests in real time, which would otherwise read their replies late.
	bubbleSlots = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))
	// serverSlots limits the tests that have servers in real time.
	serverSlots = make(chan struct{}, 8)
	// testsWithServerSlot is the set of the *testing.T that have taken one of the serverSlots.
	testsWithServerSlot sync.Map
	// testsInRealTime counts the tests that have one of the serverSlots or wait for one, if there is only one processor.
	testsInRealTime struct {
		sync.Mutex
		count int
	}
)

// runBubble is synctest.Test, once one of the bubbleSlots is free.
func runBubble(t *testing.T, f func(*testing.T)) {
	if racecrash.On {
		// The race detector sees the library's bubbles in package redlock, and the whole stack on real servers here.
		slowtest.SkipUnlessEnabled(t)
	}
	bubbleSlots <- struct{}{}
	defer func() { <-bubbleSlots }()
	synctest.Test(t, f)
}

// takeServerSlot waits until the test may start its servers. The test keeps its one slot until it ends, so a call of
// t.Parallel must come first.
func takeServerSlot(t *testing.T) {
	if _, hasSlot := testsWithServerSlot.LoadOrStore(t, true); hasSlot {
		return
	}
	if runtime.GOMAXPROCS(0) == 1 {
		keepBubblesOut(t)
	}
	serverSlots <- struct{}{}
	t.Cleanup(func() { <-serverSlots })
}

// keepBubblesOut lets no bubble run until the test ends. All tests in real time share the only one of the bubbleSlots.
func keepBubblesOut(t *testing.T) {
	testsInRealTime.Lock()
	defer testsInRealTime.Unlock()
	if testsInRealTime.count == 0 {
		bubbleSlots <- struct{}{}
	}
	testsInRealTime.count++
	t.Cleanup(func() {
		testsInRealTime.Lock()
		defer testsInRealTime.Unlock()
		testsInRealTime.count--
		if testsInRealTime.count == 0 {
			<-bubbleSlots
		}
	})
}
