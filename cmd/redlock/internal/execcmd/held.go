package execcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// heldLocks are the locks that protect one command. The loss of any one counts as the loss of all.
type heldLocks struct {
	// locks has one lock for each name, sorted by name.
	locks []*redlock.Lock
	// set is the multilock through which the locks were acquired, or nil if they were acquired one by one.
	set *multilock.Lock
}

func (h heldLocks) names() []string {
	var names []string
	for _, lock := range h.locks {
		names = append(names, lock.Name())
	}
	return names
}

// setMinHold sets the MinHold of all locks.
func (h heldLocks) setMinHold(d time.Duration) {
	for _, lock := range h.locks {
		lock.SetMinHold(d)
	}
}

// release unlocks all locks, and returns the errors with the names that they concern.
func (h heldLocks) release() error {
	if h.set != nil {
		return wrapWithLockNames(h.releaseSet(), h.names()...)
	}
	var failures []error
	for _, lock := range h.locks {
		failures = append(failures, wrapWithLockNames(lock.Unlock(context.Background()), lock.Name()))
	}
	if err := errs.Join(failures...); err != nil {
		return fmt.Errorf("redlock: %w", err)
	}
	return nil
}

// releaseSet unlocks the multilock h.set. If several of its locks fail, it returns only one of the errors.
func (h heldLocks) releaseSet() error {
	err := h.set.Unlock(context.Background())
	if errors.Is(err, redlock.ErrLost) {
		return redlock.ErrLost
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		// The names of one group have all failed for the same reason, so the first error stands for the rest.
		return errors.Unwrap(joined.Unwrap()[0])
	}
	return err
}

// LossError returns nil while all locks are held, and otherwise the reason why one has ended. If one lock of
// a multilock is lost, the others end too, but their errors lack the cause. So LossError prefers an error
// that names a node.
func (h heldLocks) LossError() error {
	if h.set != nil && h.set.Err() == nil {
		return nil
	}
	var err error
	for _, lock := range h.locks {
		reason := lock.Reason()
		if reason == nil || err != nil && !errors.As(reason, new(*redlock.NodeError)) {
			continue
		}
		if h.set != nil {
			err = wrapWithLockNames(reason, h.names()...)
		} else {
			err = wrapWithLockNames(reason, lock.Name())
		}
	}
	return err
}

// firstToExpire returns the lock whose validity ends first if no lock is renewed.
func (h heldLocks) firstToExpire() *redlock.Lock {
	return slices.MinFunc(h.locks, func(a, b *redlock.Lock) int { return a.Until().Compare(b.Until()) })
}

// ValidUntil returns when the first of the locks expires unless it is renewed.
func (h heldLocks) ValidUntil() time.Time { return h.firstToExpire().Until() }

// WatchLoss returns a channel that is closed when any lock ends, and a function that stops watching.
func (h heldLocks) WatchLoss() (lost <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	for _, lock := range h.locks {
		context.AfterFunc(lock.Context(), cancel)
	}
	return ctx.Done(), cancel
}

// environment returns the inherited variables, and those that give the job the names and tokens of its locks. Each
// of the two has one line for each lock, in the order of the names.
//
// With best effort there are no tokens, and REDLOCK_TOKEN is unset. A store would accept a 0 from every holder, and
// the token of an outer "redlock exec" belongs to another lock.
func (h heldLocks) environment(inherited []string) []string {
	variables := slices.DeleteFunc(inherited, func(variable string) bool { return strings.HasPrefix(variable, "REDLOCK_TOKEN=") })
	variables = append(variables, "REDLOCK_NAME="+strings.Join(h.names(), "\n"))
	if h.locks[0].Token() == 0 {
		return variables
	}
	var tokens []string
	for _, lock := range h.locks {
		tokens = append(tokens, strconv.FormatUint(lock.Token(), 10))
	}
	return append(variables, "REDLOCK_TOKEN="+strings.Join(tokens, "\n"))
}

// errorWithLockNames is an error of the library together with the names of the locks that it concerns.
type errorWithLockNames struct {
	names []string
	err   error
}

func (e *errorWithLockNames) Error() string {
	return "redlock: " + quoteNames(e.names) + ": " + messageWithoutRedlockPrefix(e.err)
}

func (e *errorWithLockNames) Unwrap() error { return e.err }

// wrapWithLockNames adds lock names to the message of an error. It returns nil if err is nil.
func wrapWithLockNames(err error, names ...string) error {
	if err == nil {
		return nil
	}
	return &errorWithLockNames{names: names, err: err}
}

// messageWithoutRedlockPrefix returns the message of a library error without the leading "redlock: ", for use in
// mid-sentence.
func messageWithoutRedlockPrefix(err error) string {
	return strings.TrimPrefix(err.Error(), "redlock: ")
}

// quoteNames returns the names in quotes, separated by commas. Long names and long lists are truncated.
func quoteNames(names []string) string {
	const maxShown = 10
	return excerpt.List(names, maxShown, excerpt.Quote)
}
