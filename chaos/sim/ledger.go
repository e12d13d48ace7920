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
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// ledger is what the program of one Locker knows about its leases. In a plan with Leases, it decides whether a value
// that is still on a node at the end may be there (see audit).
//
// The library promises two things. A key that no caller was given lives for at most the MaxTTL, unless the program gets
// an error about it. And a released lease does not reappear. A killed program cannot get an error, so it may leave the
// leases that it held or had requested itself. It must not leave a lease that a node merely handed over.
type ledger struct {
	// meta is the suffix of all values of the Locker, including those that are handed over to it.
	meta   string
	maxTTL time.Duration

	mu sync.Mutex
	// requested has the values that the Locker has asked a node to keep for longer than the MaxTTL.
	requested map[string]bool
	given     map[string]leaseState
	killed    bool
	// unreleased has the names that may stay taken, according to an error that the program has received.
	unreleased []string
}

// leaseState is what became of a lease that a caller was given.
type leaseState int

const (
	neverGiven   leaseState = iota
	stillHeld               // Unlock has not returned.
	released                // Unlock has returned nil.
	takenAway               // Close or a loss has ended it, and the Locker releases it by itself.
	unlockFailed            // Unlock has told the program that the lease may stay.
)

func newLedger(lockerNumber int, maxTTL time.Duration) *ledger {
	return &ledger{
		meta: fmt.Sprint("locker-", lockerNumber), maxTTL: maxTTL,
		requested: make(map[string]bool), given: make(map[string]leaseState),
	}
}

func (l *ledger) owns(value string) bool { return strings.HasSuffix(value, ":"+l.meta) }

// noteCommand notes a command that the Locker sends.
func (l *ledger) noteCommand(words []any) {
	command, _ := node.ParseCommand(words)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, req := range command.Requests {
		setsKey := protocol.MaySetKey(&req) || protocol.IsExtension(req.Op)
		if l.killed || !setsKey || req.TTL <= l.maxTTL {
			continue
		}
		l.requested[req.Value] = true
		for _, entry := range req.All {
			l.requested[entry.Value] = true
		}
	}
}

// noteHold notes the record of a hold that has begun or ended.
func (l *ledger) noteHold(k workload.Held, hold history.Record) {
	state := released
	switch {
	case hold.Freed == 0:
		state = stillHeld
	case hold.How == history.Lost:
		state = takenAway
	case hold.Text != "":
		state = unlockFailed
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, value := range workload.Values(k) {
		l.given[value] = state
	}
}

func (l *ledger) noteKill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.killed = true
}

// noteClose notes the names that Close could not release. It ignores them if the program was killed, since the program
// then never sees the error.
func (l *ledger) noteClose(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if failure, ok := errors.AsType[*redlock.UnreleasedError](err); ok && !l.killed {
		l.unreleased = append(l.unreleased, failure.Names...)
	}
}

// noteTold notes that the program has detached a lock, and knows that nobody could resume it.
func (l *ledger) noteTold(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unreleased = append(l.unreleased, name)
}

// wasTold reports whether the program has got an error that names a lock. A permit has the name of its slot.
func (l *ledger) wasTold(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.unreleased, name)
}

// mayHaveLeft reports whether the Locker has an excuse for leaving a lease on a name.
func (l *ledger) mayHaveLeft(name string) bool {
	if l.wasTold(name) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.killed || slices.Contains(slices.Collect(maps.Values(l.given)), unlockFailed)
}

// objection returns why a value of this Locker must not have outlived the MaxTTL, or "" if it may have.
func (l *ledger) objection(name, value string, onMajority bool) string {
	if l.wasTold(name) {
		return ""
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch state := l.given[value]; {
	case state == neverGiven && !l.requested[value]:
		return "the lock was handed off but never returned to a caller"
	case !onMajority:
		return "" // A minority may have missed a release. It blocks nobody, so no program is told of it.
	case state == released:
		return "the lock was released but remains on a majority of the nodes"
	case l.killed, state == unlockFailed:
		return ""
	case state == neverGiven:
		return "the lock was never returned to a caller, and the application was not notified"
	default:
		return "the holder lost the lock, and the application was not notified that the key remains"
	}
}
