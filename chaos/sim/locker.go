package sim

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// locker is a Locker of a process, with connections of its own.
type locker struct {
	workload.Redlock
	process *process
	ledger  *ledger
	// onClosed holds the fleet's cleanup functions. Close calls them once and sets the list to nil.
	onClosed []func()
	// mayLeaveKeys is true once the Locker has requested a lock whose keys may outlive it: a lock that will be
	// detached, or a lock with a MinHold.
	mayLeaveKeys bool
}

func (p *process) open() (*locker, error) {
	p.world.mu.Lock()
	p.world.lockersOpened++
	l := &locker{process: p, ledger: newLedger(p.world.lockersOpened, p.world.plan.Longest())}
	p.world.mu.Unlock()
	if err := l.connect(); err != nil {
		return nil, err
	}
	p.world.mu.Lock()
	defer p.world.mu.Unlock()
	l.Heir = l.heir
	if p.world.plan.Leases {
		l.Options = []redlock.LockOption{redlock.Meta(l.ledger.meta)}
	}
	p.lockers = append(p.lockers, l)
	p.world.lockers = append(p.world.lockers, l)
	// The Locker of a killed process reaches no node, but its goroutines run until it is closed.
	context.AfterFunc(p.alive, func() { _ = l.Close() })
	return l, nil
}

// connect creates the library's Locker, and a second one if a feature of the plan needs it. Both share the ledger.
func (l *locker) connect() (err error) {
	l.Locker, err = l.newLibraryLocker()
	needsSecond := l.process.number > 0 && fault.NeedsSecondLocker(l.process.world.plan)
	if err != nil || !needsSecond {
		return err
	}
	l.Second, err = l.newLibraryLocker()
	if err != nil {
		_ = l.Close()
	}
	return err
}

func (l *locker) newLibraryLocker() (*redlock.Locker, error) {
	p := l.process
	opts := append(stage.Options(p.world.plan, p.number), redlock.WithObserver(p.observe))
	created, cleanUp, err := p.world.connect(l, opts)
	if err != nil {
		cleanUp()
		return nil, err
	}
	l.onClosed = append(l.onClosed, cleanUp)
	return created, nil
}

func (p *process) openCloser() (workload.Closer, error) { return p.open() }

// heir returns the Locker that resumes the locks that l detaches. That is a long-lived Locker of another process if
// possible, and otherwise l's own.
func (l *locker) heir() *redlock.Locker {
	w := l.process.world
	if fault.Has(w.plan, fault.CloseClient) || w.plan.Routine && fault.Has(w.plan, fault.KillClient) {
		// The other process might end while the lock is held, which the holder would not expect.
		return l.Locker
	}
	if fault.Has(w.plan, fault.KillClient) && fault.Has(w.plan, fault.Sleep) {
		// The Locker of a killed process is closed, and no longer follows suspensions. If the holder outlived it, the
		// history would use a stale Until, although the lock's context had long been cancelled.
		return l.Locker
	}
	if w.plan.Leases {
		return l.Locker // A ledger knows only the requests of its own Locker.
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, other := range w.lockers {
		n := other.process.number
		isOtherClient := n != l.process.number && n > 0
		if isOtherClient && !other.process.dead() && other.onClosed != nil && !stage.IsBrief(w.plan, n) {
			return other.Locker
		}
	}
	return l.Locker
}

func (l *locker) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	l.process.world.mu.Lock()
	l.mayLeaveKeys = l.mayLeaveKeys || how.Way == workload.Moved || how.MinHold > 0
	l.process.world.mu.Unlock()
	lock, err := l.Redlock.Lock(ctx, name, how)
	if errors.Is(err, workload.ErrDetached) {
		l.ledger.recordFailedResume(name)
	}
	if (how.Way == workload.Moved || how.Way == workload.Do) && err == nil {
		// If this process were killed, the process that has resumed the lock would renew it indefinitely, and the callback
		// of Do would never return.
		context.AfterFunc(l.process.alive, func() { _ = lock.Unlock(context.Background()) })
	}
	if how.Way == workload.Forced && err == nil {
		return forcedLock{Lock: lock.(*redlock.Lock), owner: l}, nil
	}
	return lock, err
}

func (l *locker) Close() error { return l.closeWith((*redlock.Locker).Close) }

// closeWith closes the library's Lockers concurrently, so that their waits for Unlock end together.
func (l *locker) closeWith(closeOne func(*redlock.Locker) error) error {
	// The delays keep Close from coinciding with the timeout of a request, or with another Close.
	time.Sleep(2 * tickPeriod)
	l.ledger.recordStartOfClose()
	var second sync.WaitGroup
	var secondErr error
	if l.Second != nil {
		second.Go(func() {
			time.Sleep(2 * tickPeriod)
			secondErr = closeOne(l.Second)
			l.ledger.recordClose(secondErr)
		})
	}
	err := closeOne(l.Locker)
	l.ledger.recordClose(err)
	second.Wait()
	l.process.world.mu.Lock()
	cleanups := l.onClosed
	l.onClosed = nil
	l.process.world.mu.Unlock()
	for _, cleanUp := range cleanups {
		cleanUp()
	}
	return errors.Join(err, secondErr)
}

// recordedEvents are the library events that go into the history. The clients record their own calls.
var recordedEvents = []redlock.EventKind{
	redlock.LockLost, redlock.TokenWrittenBack,
	redlock.NodeDown, redlock.NodeUp, redlock.NodeQuarantined, redlock.NodeSettled,
}

func (p *process) observe(_ context.Context, e redlock.Event) {
	if p.dead() || !slices.Contains(recordedEvents, e.Kind) {
		return
	}
	r := history.Record{Kind: history.Event, Name: e.Name, Token: e.Token, Text: string(e.Kind)}
	if i := slices.Index(p.world.addrs, e.Node); i >= 0 {
		r.Nodes = []int{i + 1}
	}
	p.world.mu.Lock()
	defer p.world.mu.Unlock()
	p.world.record(r)
}
