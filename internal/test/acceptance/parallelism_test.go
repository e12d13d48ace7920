package acceptance_test

// Real-time tests mostly wait, while synctest bubbles are CPU-bound, so each kind has its own concurrency limit. The
// two kinds run concurrently unless there is only one processor.

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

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

// runSynctest is synctest.Test, once one of the bubbleSlots is free. It marks the test as slow.
func runSynctest(t *testing.T, f func(*testing.T)) {
	// CI need not run these tests with the race detector, which already covers the library's bubbles in package
	// redlock, and the whole stack on real servers in this package.
	slowtest.SkipUnlessEnabled(t)
	bubbleSlots <- struct{}{}
	defer func() { <-bubbleSlots }()
	synctest.Test(t, f)
}

// takeServerSlot marks the test as slow, and waits until it may start its servers. The test keeps its one slot until it
// ends, so a call of t.Parallel must come first.
func takeServerSlot(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	if _, hasSlot := testsWithServerSlot.LoadOrStore(t, true); hasSlot {
		return
	}
	if runtime.GOMAXPROCS(0) == 1 {
		blockBubbles(t)
	}
	serverSlots <- struct{}{}
	t.Cleanup(func() { <-serverSlots })
}

// blockBubbles prevents bubbles from running until the test ends. All real-time tests share the single bubble slot.
func blockBubbles(t *testing.T) {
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
