// Package errs defines the library's errors, and combines them with their causes.
//
// Package redlock exports the sentinel errors under the same names, and documents their meaning. [Detail] creates an
// error with causes. Its message is a single line of bounded length (summary.go). errors.Is matches the sentinel and
// every cause, including those that the message omits.
package errs

import (
	"context"
	"errors"
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// These are the sentinel errors that package redlock exports.
var (
	ErrHeld          = errors.New("redlock: held by another")
	ErrNoQuorum      = errors.New("redlock: no quorum")
	ErrOverloaded    = errors.New("redlock: overloaded")
	ErrWrongType     = errors.New("redlock: key has another type")
	ErrLost          = errors.New("redlock: lock lost")
	ErrReleased      = errors.New("redlock: lock released")
	ErrNotHeld       = errors.New("redlock: lock not held")
	ErrClosed        = errors.New("redlock: locker closed")
	ErrUnreleased    = errors.New("redlock: not released")
	ErrDuplicateNode = nodeerror.ErrDuplicate
	ErrConfig        = nodeerror.ErrConfig
)

// ErrGaveUp marks the error of a call that ended because its context did. Users test for the context's error.
var ErrGaveUp = errors.New("redlock: gave up")

// ErrVouchRefused means that a node which Bootstrap had found new has then refused to vote at once. It comes with ErrConfig.
var ErrVouchRefused = errors.New("a node changed state during Bootstrap, or received the request too late")

// BootstrapMayHaveStalled reports whether a busy machine can explain an error of Bootstrap. Whoever has just started
// the nodes may then call it again. Bootstrap does not do that itself, because only the caller knows that still nobody
// holds a lock.
func BootstrapMayHaveStalled(err error) bool {
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrVouchRefused)
}

// ErrWaitOver means that the time limit of a wait has passed, usually that of the option Wait. It never
// reaches users: the call returns the result of its last attempt instead.
var ErrWaitOver = errors.New("redlock: waited")

// ErrRenewalsLate says why an overloaded Locker holds calls back (R12).
var ErrRenewalsLate = Because(ErrOverloaded,
	"this Locker has stopped acquiring locks until its overdue renewals catch up: hold fewer locks, or use a longer TTL")

// Detail joins reasons to a sentinel error.
func Detail(sentinel error, reasons ...error) error {
	return &detailedError{sentinel: sentinel, reasons: reasons}
}

// Because joins one reason, given as text, to a sentinel error.
func Because(sentinel error, reason string) error {
	return Detail(sentinel, errors.New(reason))
}

// Join is like errors.Join, but its text is one line that summarizes the reasons.
func Join(reasons ...error) error {
	var failures []error
	for _, reason := range reasons {
		if reason != nil {
			failures = append(failures, reason)
		}
	}
	if failures == nil {
		return nil
	}
	return &joinedError{reasons: failures}
}

// Config returns an ErrConfig that has faults as its reasons. It returns nil if there are no faults.
func Config(faults []error) error {
	if len(faults) == 0 {
		return nil
	}
	return Detail(ErrConfig, faults...)
}

// GaveUp returns the error of a call whose ctx has ended. lastResult is the error of the call's last
// attempt, or nil.
func GaveUp(ctx context.Context, lastResult error) error {
	reasons := []error{ctx.Err()}
	if cause := context.Cause(ctx); cause != ctx.Err() {
		reasons = append(reasons, cause)
	}
	if lastResult != nil {
		reasons = append(reasons, lastResult)
	}
	return Detail(ErrGaveUp, reasons...)
}

// OrGaveUp returns GaveUp(ctx, lastResult) if err is ctx.Err(). It returns any other err unchanged.
func OrGaveUp(ctx context.Context, err, lastResult error) error {
	if err != nil && err == ctx.Err() {
		return GaveUp(ctx, lastResult)
	}
	return err
}

// PreferWrongType replaces ErrNoQuorum with ErrWrongType if err matches both. After ErrNoQuorum, an application may
// continue without the lock, although another library may hold it.
func PreferWrongType(err error) error {
	detailed, ok := err.(*detailedError)
	if ok && detailed.sentinel == ErrNoQuorum && errors.Is(err, ErrWrongType) {
		return Detail(ErrWrongType, detailed.reasons...)
	}
	return err
}

// TextWithoutPrefix returns the text of err without a leading "redlock: ", for use inside another
// error's text that has this prefix already.
func TextWithoutPrefix(err error) string {
	return strings.TrimPrefix(err.Error(), "redlock: ")
}

// joinedError is the result of Join.
type joinedError struct{ reasons []error }

func (e *joinedError) Error() string { return strings.Join(summarize(e.reasons), "; ") }

func (e *joinedError) Unwrap() []error { return e.reasons }

// detailedError is a sentinel error together with its reasons.
type detailedError struct {
	sentinel error
	reasons  []error
}

func (e *detailedError) Error() string {
	text := e.sentinel.Error()
	// A reason may repeat the text of the sentinel error. That repetition is cut out to keep the message short.
	repeatedSentinel := ": " + TextWithoutPrefix(e.sentinel) + ":"
	separator := ": "
	for _, reason := range summarize(e.reasons) {
		text += separator + strings.Replace(reason, repeatedSentinel, ":", 1)
		separator = "; "
	}
	return text
}

// Unwrap makes the error match its sentinel and each of its reasons.
func (e *detailedError) Unwrap() []error {
	return append([]error{e.sentinel}, e.reasons...)
}
