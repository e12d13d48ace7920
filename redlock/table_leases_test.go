package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// TestTableLeases lets every kind of call wait for a lock of an hour, and lets its program meet every fate at every
// step of the holder's release. The promise is that a key which no caller was given lives for at most the MaxTTL, or
// the program is told; and that what was unlocked or closed is gone.
//
//	TABLE='permit/killed' go test ./redlock -run TestTableLeases    a part of it
//	TABLE='*'             go test ./redlock -run TestTableLeases    all of it, as in the long run
func TestTableLeases(t *testing.T) {
	part := os.Getenv("TABLE")
	cells := leaseCells()
	if part != "" {
		cells = slices.DeleteFunc(cells, func(c leaseCell) bool { return !matches(part, c.String()) })
	}
	if len(cells) == 0 {
		t.Fatal("TABLE selects no cell of TestTableLeases: correct it, or play only TestTable with -run 'TestTable$'")
	}
	found := make(findings)
	for _, c := range sampleOf(cells, 0) {
		found.add(c.String(), c.play(t))
	}
	found.report(t)
}

// waitingCall waits for all or a part of what its blocker holds.
type waitingCall struct {
	name    string
	take    taking
	blocker taking
	opts    []redlock.Option // of the waiter's Locker
}

type taking func(ctx context.Context, l *redlock.Locker) (handle, error)

func lockWith(opts ...redlock.LockOption) taking {
	return func(ctx context.Context, l *redlock.Locker) (handle, error) { return l.Lock(ctx, "x", opts...) }
}

func leaseShare(ctx context.Context, l *redlock.Locker) (handle, error) {
	return l.RLock(ctx, "x", hourLease)
}

// leasePermit takes the only permit of a semaphore, so that it is handed over.
func leasePermit(ctx context.Context, l *redlock.Locker) (handle, error) {
	return l.Semaphore("x", 1).Acquire(ctx, hourLease)
}

func leaseOneOfTwo(ctx context.Context, l *redlock.Locker) (handle, error) {
	return l.Semaphore("x", 2).Acquire(ctx, hourLease)
}

func leaseBothPermits(ctx context.Context, l *redlock.Locker) (handle, error) {
	return multilock.Permits(l.Semaphore("x", 2), 2).Lock(ctx, hourLease)
}

func leaseNames(ctx context.Context, l *redlock.Locker) (handle, error) {
	return multilock.New(l, "x", "y").Lock(ctx, hourLease)
}

// leaseInDo returns the lock of a function that runs until its lock ends.
func leaseInDo(ctx context.Context, l *redlock.Locker) (handle, error) {
	got, failed := make(chan handle, 1), make(chan error, 1)
	go func() {
		failed <- l.Do(ctx, "x", func(_ context.Context, k *redlock.Lock) error {
			got <- k
			<-k.Context().Done()
			return nil
		}, hourLease)
	}()
	select {
	case k := <-got:
		return k, nil
	case err := <-failed:
		return nil, err
	}
}

var leaseLock = lockWith(hourLease)

var waitingCalls = []waitingCall{
	{"Lock", leaseLock, leaseLock, nil},
	{"TTL", lockWith(redlock.TTL(time.Hour)), leaseLock, nil},
	{"Fair", lockWith(hourLease, redlock.Fair()), leaseLock, nil},
	{"Do", leaseInDo, leaseLock, nil},
	{"early", leaseLock, leaseLock, []redlock.Option{redlock.WithEarlyUnlock()}},
	{"unfenced", leaseLock, leaseLock, []redlock.Option{redlock.WithoutFencing()}},
	{"after a short lock", leaseLock, lockWith(), nil},
	{"after a reader", leaseLock, leaseShare, nil},
	{"shared", leaseShare, leaseLock, nil},
	{"permit", leasePermit, leasePermit, nil},
	{"one of two permits", leaseOneOfTwo, leaseBothPermits, nil},
	{"permits", leaseBothPermits, leaseBothPermits, nil},
	{"names", leaseNames, leaseLock, nil},
}

// waitingProgram is the program of the waiter, and what it knows.
type waitingProgram struct {
	host   *host
	locker *redlock.Locker
	giveUp context.CancelFunc

	mu   sync.Mutex
	got  handle // nil unless its call has returned a lock
	told bool   // Close has returned an error that names the lock.
}

func (p *waitingProgram) close() {
	err := p.locker.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.told = p.told || namesLock(err)
}

// fate is what happens to the program of the waiter.
type fate struct {
	name   string
	dies   bool // Nobody can be told anything.
	outage bool // Close may fail.
	misses bool // The first node misses the releases. It may keep a key, which a restart must not spread.
	befall func(p *waitingProgram)
}

var fates = []fate{
	{name: "killed", dies: true, befall: func(p *waitingProgram) { p.host.kill() }},
	{name: "silent", dies: true, befall: func(p *waitingProgram) {
		p.host.cut(3)
		p.host.kill()
	}},
	{name: "gives up", befall: func(p *waitingProgram) { p.giveUp() }},
	{name: "gives up, cut off for 5 s", befall: func(p *waitingProgram) {
		p.host.cut(3)
		p.giveUp()
		time.Sleep(5 * time.Second)
		p.host.cut(0)
	}},
	{name: "closes and exits", befall: closeAndExit},
	{name: "gives up, closes and exits", befall: func(p *waitingProgram) {
		p.giveUp()
		time.Sleep(ms / 4)
		closeAndExit(p)
	}},
	{name: "closes twice and exits", befall: func(p *waitingProgram) {
		go p.close() // A signal handler does this, and a defer the rest.
		time.Sleep(ms / 4)
		closeAndExit(p)
	}},
	{name: "closes without one node", misses: true, befall: func(p *waitingProgram) {
		p.host.cut(1)
		closeAndExit(p)
	}},
	{name: "closes without a majority", outage: true, befall: func(p *waitingProgram) {
		p.host.cut(2)
		closeAndExit(p)
	}},
}

func closeAndExit(p *waitingProgram) {
	p.close()
	p.host.kill()
}

// fateMoments are the times of a fate after the holder's release has begun. A node is 1, 2 or 3 ms away. They go from
// waiting, over a hand-over or an acquire that is on its way, to holding.
var fateMoments = []time.Duration{
	-500 * ms, -5 * ms / 2, -ms / 2, 3 * ms / 2, 5 * ms / 2, 7 * ms / 2, 9 * ms / 2, 13 * ms / 2, 17 * ms / 2, 23 * ms / 2, 33 * ms / 2, 500 * ms,
}

type leaseCell struct {
	call   waitingCall
	fate   fate
	moment time.Duration
}

func (c leaseCell) String() string {
	return fmt.Sprintf("%s/%s/%v", c.call.name, c.fate.name, c.moment)
}

func leaseCells() (cells []leaseCell) {
	for _, call := range waitingCalls {
		for _, fate := range fates {
			for _, moment := range fateMoments {
				cells = append(cells, leaseCell{call, fate, moment})
			}
		}
	}
	return cells
}

// play runs a cell, and returns what is wrong.
func (c leaseCell) play(t *testing.T) []string {
	return cell{kind: kind{name: c.String(), is: long}}.in(t, func(w *world) {
		ended, end := context.WithCancel(background)
		defer end()
		held := w.takeAfterWaiting(c.call.blocker)
		p := &waitingProgram{host: newHost(ended)}
		p.locker = w.lockerOn(p.host.clients(w.masters), c.call.opts...)
		var ctx context.Context
		ctx, p.giveUp = context.WithCancel(ended)
		go func() {
			if k, err := c.call.take(ctx, p.locker); err == nil {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.got = k
			}
		}()

		const queued = 1200 * ms // The waiter has polled, so the holder has heard of it.
		var befallen sync.WaitGroup
		befallen.Go(func() {
			time.Sleep(queued + c.moment)
			c.fate.befall(p)
		})
		time.Sleep(queued)
		w.never(held.Unlock(background) != nil, "the holder's Unlock fails")
		befallen.Wait()
		time.Sleep(time.Second)
		c.judge(w, p)
	})
}

// takeAfterWaiting takes a lock for which its Locker has waited. Only such a Locker listens, and so hands locks over.
func (w *world) takeAfterWaiting(take taking) handle {
	first, err := take(background, w.a)
	if err != nil {
		panic(w.String() + ": " + err.Error())
	}
	time.AfterFunc(100*ms, func() { _ = first.Unlock(background) })
	second, err := take(background, w.b)
	if err != nil {
		panic(w.String() + ": " + err.Error())
	}
	time.Sleep(100 * ms)
	return second
}

// judge holds what the program has left on the nodes to the promise.
func (c leaseCell) judge(w *world, p *waitingProgram) {
	p.mu.Lock()
	got, told := p.got, p.told
	p.mu.Unlock()
	w.never(told && !c.fate.outage, "Close fails though a majority answers")

	var rightful []string // These values may stay.
	if got != nil && c.fate.dies {
		for _, k := range (holder{handle: got}).locks() {
			rightful = append(rightful, k.Value())
		}
	} else if got != nil {
		err := got.Unlock(background)
		w.never(err != nil && !errors.Is(err, redlock.ErrReleased), "Unlock: %v", err)
	}
	time.Sleep(tableMaxTTL)
	if told {
		return
	}

	p.host.mu.Lock()
	lockerID := p.host.lockerID
	requestedOnThirdNode := p.host.requestedOnThirdNode
	for value, requested := range p.host.requested {
		if requested && c.fate.dies { // Its own request was on its way.
			rightful = append(rightful, value)
		}
	}
	p.host.mu.Unlock()
	masters := w.masters
	if c.fate.misses {
		masters = masters[1:]
		keepsKey := len(w.masters[0].held(lockerID)) > 0
		w.mu.Lock()
		abandoned := w.events[redlock.ReleaseAbandoned]
		w.mu.Unlock()
		w.never(keepsKey && abandoned == 0, "%s: a node keeps a key, and no event says so", c.fate.name)
		// The second node restarts empty. So only a tombstone on the third can keep the value from spreading.
		isKept := func(value string) bool { return len(w.masters[0].held(value)) > 0 }
		if slices.ContainsFunc(requestedOnThirdNode, isKept) {
			w.restartAndCatchUp(masters[0])
		}
	}
	isBlocked := false
	for _, m := range masters {
		left := m.held(lockerID)
		isBlocked = isBlocked || len(left) > 0
		for _, value := range rightful {
			left = slices.DeleteFunc(left, func(key string) bool { return slices.Contains(m.held(value), key) })
		}
		w.never(len(left) > 0 && got == nil, "%s: no caller got a key, and it outlives the MaxTTL untold", c.fate.name)
		w.never(len(left) > 0 && got != nil, "%s: a key was given up, and it outlives the MaxTTL untold", c.fate.name)
	}
	if !isBlocked {
		_, err := c.call.take(in(time.Second), w.a)
		w.never(err != nil, "%s: the waiter has left no key, and the next caller gets: %v", c.fate.name, err)
	}
}

// restartAndCatchUp restarts a master without its data, and waits until it votes and what it has pruned is gone.
func (w *world) restartAndCatchUp(m *master) {
	m.restart()
	for range 3 { // A Locker notices the restart, and then the end of the quarantine, when it uses the nodes.
		k, _ := w.a.TryLock(background, "another name")
		_ = k.Unlock(background)
		time.Sleep(tableMaxTTL + time.Second)
	}
}
