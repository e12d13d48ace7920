package redlock_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// pairFixture holds the state of one running case.
type pairFixture struct {
	pairCase
	models      []*modelServer
	lockers     []*redlock.Locker
	owner, peer *redlock.Locker // The owner holds the handle under test.
	subject     *subjectHandle
	hadOutage   bool // A majority of the nodes was unavailable at some point.

	mu                 sync.Mutex
	others             []trackedHandle // These are the handles that calls acquired, and the outer handle of a nested one.
	detached           []string
	started, succeeded trait // These are the combined traits of the started and of the successful calls.
	releaseCalls       int   // This counts the started calls that release the handle.
	minHoldConfirmed   bool  // An Unlock has confirmed the MinHold.
	minHoldDropped     bool  // An Unlock has found the lock lost, so there is no MinHold.
	closeFailed        bool  // Close has said that a long lock may stay.
	events             map[redlock.EventKind]int
	violations         []string
}

// trackedHandle is any handle that a case has acquired.
type trackedHandle struct {
	handle
	permit bool
}

// subjectHandle is the handle under test. Methods that a multi-lock lacks are called on firstLock.
type subjectHandle struct {
	trackedHandle
	firstLock    *redlock.Lock
	value        string
	initialUntil time.Time
	began        time.Time // The acquisition started at this time.
}

func (h trackedHandle) locks() []*redlock.Lock {
	switch k := h.handle.(type) {
	case *multilock.Lock:
		return k.Locks()
	case lockInDo:
		return []*redlock.Lock{k.Lock}
	}
	return []*redlock.Lock{h.handle.(*redlock.Lock)}
}

func (h trackedHandle) held() bool { return h.Err() == nil }

// failIf records a violation if the condition is true.
func (fx *pairFixture) failIf(violation bool, format string, args ...any) {
	if !violation {
		return
	}
	// Drop the node details, so that equal violations are grouped.
	what, _, _ := strings.Cut(fmt.Sprintf(format, args...), "; node")
	fx.mu.Lock()
	defer fx.mu.Unlock()
	if !slices.Contains(fx.violations, what) {
		fx.violations = append(fx.violations, what)
	}
}

func (fx *pairFixture) newLocker(opts ...redlock.Option) *redlock.Locker {
	clients := make([]node.Client, len(fx.models))
	for i, m := range fx.models {
		clients[i] = m
	}
	return fx.newLockerOn(clients, opts...)
}

// matrixMaxTTL is the MaxTTL of the nodes.
const matrixMaxTTL = 2 * defaultTTL

func (fx *pairFixture) newLockerOn(clients []node.Client, opts ...redlock.Option) *redlock.Locker {
	if fx.traits&longLease == 0 { // WithMaxTTL would reject a long lease.
		opts = append(opts, redlock.WithMaxTTL(matrixMaxTTL))
	}
	locker, err := redlock.NewClients(clients, append(opts, redlock.WithObserver(fx.observe))...)
	if err != nil {
		panic(err)
	}
	fx.lockers = append(fx.lockers, locker)
	return locker
}

func (fx *pairFixture) observe(_ context.Context, e redlock.Event) {
	fx.mu.Lock()
	defer fx.mu.Unlock()
	fx.events[e.Kind]++
	if e.Kind == redlock.AcquireEnded && e.Err == nil {
		fx.events["held"]++
	}
}

// run runs the case and returns the violations that it found.
func (c pairCase) run(t *testing.T) []string {
	return c.withFixture(t, func(fx *pairFixture) {
		began := time.Now()
		h := fx.mustAcquireSubject()
		fx.subject = &subjectHandle{h, h.locks()[0], h.locks()[0].Value(), h.Until(), began}
		time.Sleep(10 * ms)
		fleetStates[c.state].apply(fx)
		fx.runBothCalls()
		fx.checkAfterCalls()
		fx.unlockAllAndCheck()
	})
}

// withFixture calls f with a new fixture in a bubble, checks that the events are balanced, and returns all violations.
func (c pairCase) withFixture(t *testing.T, f func(fx *pairFixture)) []string {
	fx := &pairFixture{pairCase: c, events: map[redlock.EventKind]int{}}
	synctest.Test(t, func(*testing.T) {
		defer time.AfterFunc(time.Hour, func() { panic(c.String() + ": the test hangs") }).Stop()
		for i := range 3 {
			fx.models = append(fx.models, newModelServer(i))
		}
		fx.peer = fx.newLocker()
		fx.owner = fx.newLocker(c.opts...)
		operator := fx.peer
		if c.traits&longLease != 0 {
			operator = fx.newLocker(redlock.WithMaxTTL(matrixMaxTTL))
		}
		if err := operator.Bootstrap(background); err != nil {
			panic(err)
		}
		f(fx)
		for _, locker := range fx.lockers {
			_ = locker.Close()
		}
		synctest.Wait() // A call that Close has interrupted may not have emitted its last event yet.
		e := fx.events
		fx.failIf(e[redlock.AcquireStarted] != e[redlock.AcquireEnded] || e[redlock.WaitStarted] != e[redlock.WaitEnded],
			"events: a call has no end")
		fx.failIf(e["held"] != e[redlock.LockLost]+e[redlock.LockDetached]+e[redlock.ReleaseEnded],
			"events: a lock has no end, or two")
	})
	return fx.violations
}

func (fx *pairFixture) mustAcquireSubject() trackedHandle {
	lock, err := fx.acquire(fx)
	if err != nil {
		panic(fx.String() + ": " + err.Error())
	}
	return trackedHandle{lock, fx.traits&isPermit != 0}
}

// runBothCalls starts the first call, and makes the second after the delay of the case.
func (fx *pairFixture) runBothCalls() {
	var first sync.WaitGroup
	first.Go(func() { fx.runCall(fx.first) })
	times := 1
	pause := max(fx.delay, 0)
	switch fx.delay {
	case beforeEachRenewal:
		times = 3
		pause = time.Until(fx.subject.Until()) * 3 / 10
	case afterFirstReturns:
		first.Wait()
	}
	for range times {
		time.Sleep(pause)
		fx.runCall(fx.second)
	}
	first.Wait()
}

// violationReport maps each violation to the cases in which it occurred.
type violationReport map[string][]string

func (f violationReport) add(caseName string, violations []string) {
	for _, violation := range violations {
		f[violation] = append(f[violation], caseName)
	}
}

// report fails the test once for each distinct violation.
func (f violationReport) report(t *testing.T) {
	t.Helper()
	for _, violation := range slices.Sorted(maps.Keys(f)) {
		cases := slices.Sorted(slices.Values(f[violation]))
		t.Errorf("%s: %d cases, from\n\t%s\nto\n\t%s", violation, len(cases), cases[0], cases[len(cases)-1])
	}
}

// The strides are prime, so that a sample does not always select the same fleet state, interruption or time.
const (
	shortStride = 23
	slowStride  = 5
	dailyStride = 13
)

var sampleDay = flag.Int("day", 0, "run only the cases of this day; 13 consecutive days cover a table")

// sampleOf returns the cases to run. Samples with consecutive offsets have different cases.
func sampleOf[Case any](cases []Case, offset int) (sample []Case) {
	stride := shortStride
	switch {
	case *sampleDay > 0:
		stride = dailyStride
		offset += *sampleDay
	case os.Getenv("TABLE") != "" || os.Getenv("REDLOCK_TEST_LONG") != "":
		return cases
	case slowtest.Enabled() && !slowtest.IsRaceBuild:
		stride = slowStride
	}
	for i := offset % stride; i < len(cases); i += stride {
		sample = append(sample, cases[i])
	}
	return sample
}

// rankOfKind numbers the base kinds from 0, and likewise the other kinds. All base kinds have the same cases, and
// there are more of them than slowStride. So with the rank as the offset, the slow run covers each usual pair of calls
// at each of its moments on at least one base kind.
func rankOfKind(index int) (rank int) {
	for _, earlier := range handleKinds[:index] {
		if earlier.traits&baseKind == handleKinds[index].traits&baseKind {
			rank++
		}
	}
	return rank
}
