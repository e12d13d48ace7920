package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/redlock"
)

// ledger records what the application that owns a Locker knows about its leases. In a plan with Leases, it decides
// whether a value that is still on a node at the end of the run is a violation (see audit).
//
// The library gives two guarantees. First, a key that was never returned to a caller lives for at most the MaxTTL,
// unless the application receives an error about it, or a late request sets it during or after Close. Second, a released
// lease does not reappear. A killed application cannot receive an error, so it may leave behind the leases that it held
// or had requested itself. It must not leave a lease that a node merely handed off to it.
//
// A lock that is not unlocked in time is left to expire. Close must then name it, unless it was lost. A running
// MinHold is no excuse, because a lease that the audit still finds has outlasted its MinHold by more than the MaxTTL.
type ledger struct {
	// meta is the suffix of all values of the Locker, including those that are handed off to it.
	meta   string
	maxTTL time.Duration

	mu sync.Mutex
	// requested holds the values that the Locker has asked a node to keep for longer than the MaxTTL.
	requested map[string]bool
	// replaced holds the time at which the Locker first asked a node to replace each value, as Resume and Downgrade do.
	replaced map[string]time.Time
	returned map[string]leaseState
	killed   bool
	// unreleased lists the names that may remain locked, according to an error that the application has received.
	unreleased []string
	// abandoned holds the values that were not unlocked when Close stopped waiting.
	abandoned map[string]bool
	// unreported holds those of the abandoned values that Close need not name.
	unreported map[string]bool

	// isClosing is true once Close or Shutdown has been called.
	isClosing bool
	// releaseSentAt holds, for each value and node, the send time of the latest release that the node has executed.
	releaseSentAt map[valueOnNode]int64
	// setLate holds the values whose request was overtaken by such a release, and arrived while isClosing was true.
	setLate map[valueOnNode]bool
}

// leaseState is the state of a lease from the caller's point of view.
type leaseState int

const (
	neverReturned leaseState = iota
	stillHeld                // Unlock has not returned.
	released                 // Unlock has returned nil.
	lost                     // The lease was lost. The Locker is responsible for releasing it.
	leftToExpire             // The lease was not unlocked when Close stopped waiting.
	unlockFailed             // Unlock has returned an error, so the application knows that the lease may remain.
)

func newLedger(lockerNumber int, maxTTL time.Duration) *ledger {
	return &ledger{
		meta: fmt.Sprint("locker-", lockerNumber), maxTTL: maxTTL,
		requested: make(map[string]bool), replaced: make(map[string]time.Time), returned: make(map[string]leaseState),
		abandoned: make(map[string]bool), unreported: make(map[string]bool),
		releaseSentAt: make(map[valueOnNode]int64), setLate: make(map[valueOnNode]bool),
	}
}

func (l *ledger) owns(value string) bool { return strings.HasSuffix(value, ":"+l.meta) }

// recordCommand records the values for which a command requests a TTL above the MaxTTL.
func (l *ledger) recordCommand(words []any) {
	command, _ := wire.ParseCommand(words)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, req := range command.Requests {
		if old := req.OldValue; req.Op == protocol.OpResume && l.replaced[old].IsZero() {
			l.replaced[old] = time.Now()
		}
		setsKey := protocol.MaySetKey(&req) || protocol.IsExtension(req.Op)
		if l.killed || !setsKey || req.TTL <= l.maxTTL {
			continue
		}
		for _, value := range valuesOf(req) {
			l.requested[value] = true
		}
	}
}

// recordHold updates the state of a lease when a hold starts or ends.
func (l *ledger) recordHold(lock workload.Held, hold history.Record) {
	state := released
	switch {
	case hold.How == history.Abandoned:
		state = leftToExpire
	case hold.Freed == 0:
		state = stillHeld
	case hold.How == history.Lost:
		state = lost
	case hold.Text != "":
		state = unlockFailed
	}
	// Reading the values under l.mu could deadlock: it may wait for a goroutine that needs world.mu, whose holder may
	// need l.mu.
	values := workload.Values(lock)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, value := range values {
		l.returned[value] = state
	}
}

// recordAbandoned records the values of a lock that was not unlocked when Close stopped waiting.
func (l *ledger) recordAbandoned(values []string, mustBeReported bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, value := range values {
		l.abandoned[value] = true
		if !mustBeReported {
			l.unreported[value] = true
		}
	}
}

func (l *ledger) abandonedValues() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.abandoned))
}

func (l *ledger) recordKill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.killed = true
}

// recordClose records the locks that Close could not release. It ignores them if the application was killed and
// therefore never sees the error.
func (l *ledger) recordClose(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if failure, ok := errors.AsType[*redlock.UnreleasedError](err); ok && !l.killed {
		l.unreleased = append(l.unreleased, failure.Names...)
	}
}

// recordFailedResume records that the application has detached a lock and knows that it could not be resumed.
func (l *ledger) recordFailedResume(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unreleased = append(l.unreleased, name)
}

// replacedAt returns when the Locker tried to replace a value, or the zero time. The value may belong to another Locker.
func (l *ledger) replacedAt(value string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.replaced[value]
}

// wasReturned reports whether a caller has received a lease with the given value.
func (l *ledger) wasReturned(value string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.returned[value] != neverReturned
}

// wasNotified reports whether the application has received an error that names a lock. For a permit, name is the
// name of its slot.
func (l *ledger) wasNotified(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.unreleased, name)
}

// mayHaveLeft reports whether the Locker is allowed to have left a lease on the given name.
func (l *ledger) mayHaveLeft(name string) bool {
	if l.wasNotified(name) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.killed || len(l.unreported) > 0 || slices.Contains(slices.Collect(maps.Values(l.returned)), unlockFailed)
}

// violation returns why a value of this Locker must not have outlived the MaxTTL, or "" if it may have.
func (l *ledger) violation(name, value string, onMajority bool) string {
	if l.wasNotified(name) {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch state := l.returned[value]; {
	case state == neverReturned && !l.requested[value]:
		return "the lock was handed off but never returned to a caller"
	case !onMajority:
		return "" // A minority may have missed a release. That blocks no client, so the library does not report it.
	case state == released:
		return "the lock was released but remains on a majority of the nodes"
	case l.killed, state == unlockFailed, l.unreported[value]:
		return ""
	case state == leftToExpire:
		return "the lock was left to expire, and Close did not report it"
	case state == neverReturned:
		return "the lock was never returned to a caller, and the application was not notified"
	default:
		return "the holder lost the lock, and the application was not notified that the key remains"
	}
}
