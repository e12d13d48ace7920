package redlock

import (
	"fmt"

	"github.com/quorumlock/redlock/internal/locker/errs"
)

// These are the errors of this package. Match them with errors.Is.
var (
	// ErrHeld means that another client has the lock, or is acquiring it at this moment. Enough
	// nodes answered to know that.
	ErrHeld = errs.ErrHeld
	// ErrNoQuorum means that too few nodes answered, or that they answered too late, or that a try
	// could not settle a tie (see [Locker.TryLock]). Who holds the lock is not known. A [NodeError]
	// for each node that failed is joined to the error. There may be none after a tie, or if the
	// [Wait] ended while the call was still behind a crowd of other calls.
	ErrNoQuorum = errs.ErrNoQuorum
	// ErrOverloaded means that the Locker takes no new locks, because the renewals of those that it holds are
	// late. That passes by itself after a burst, and otherwise when enough locks are released. Calls that may wait
	// do so, and report this only when their time is over. The error also matches ErrNoQuorum, or ErrHeld if the
	// call had found the lock held before.
	ErrOverloaded = errs.ErrOverloaded
	// ErrLost means that the lock was held and is not valid any more, because its time ran out or
	// too few nodes still have its value. Another client may hold it.
	ErrLost = errs.ErrLost
	// ErrReleased means that the lock was released by Unlock or Close.
	ErrReleased = errs.ErrReleased
	// ErrNotHeld means that there is no lock, because the *Lock is nil or zero.
	ErrNotHeld = errs.ErrNotHeld
	// ErrClosed means that the Locker was closed.
	ErrClosed = errs.ErrClosed
	// ErrUnreleased means that keys which nobody holds may stay on the nodes until they expire. The
	// error is an [*UnreleasedError], which has their names.
	ErrUnreleased = errs.ErrUnreleased
	// ErrDuplicateNode means that one server is listed twice. Its vote would count twice.
	ErrDuplicateNode = errs.ErrDuplicateNode
	// ErrConfig means that an option, a name or a node is not usable. Every fault that was found is
	// joined to the error.
	ErrConfig = errs.ErrConfig
)

// NodeError says which node failed, and why. The error of an operation has one for each
// node that failed.
type NodeError struct {
	// Node is the address of the node, or its name from WithNodeNames.
	Node string
	// Err is the error of the node, or of the connection to it.
	Err error
}

// Error returns the name of the node, followed by the text of Err.
func (e *NodeError) Error() string {
	return "redlock: node " + e.Node + ": " + errs.TextWithoutPrefix(e.Err)
}

// Unwrap returns the error of the node, or of the connection to it.
func (e *NodeError) Unwrap() error { return e.Err }

func newNodeError(addr string, err error) error { return &NodeError{Node: addr, Err: err} }

// UnreleasedError says which locks a Locker could not release. It matches [ErrUnreleased].
type UnreleasedError struct {
	// Names has the names of the locks, sorted and without the key prefix. A permit has the name of
	// its slot, such as "pool:{pool}:permit:3". [Locker.Inspect] and [Locker.ForceUnlock] accept them all.
	Names []string
	// Err has a [NodeError] for each node that has not confirmed a release.
	Err error
}

// maxNamesInText limits the names in the text of an UnreleasedError, which may have thousands.
const maxNamesInText = 10

// Error returns the first few names, followed by the text of Err.
func (e *UnreleasedError) Error() string {
	shown := min(len(e.Names), maxNamesInText)
	text := fmt.Sprintf("%v: %q", ErrUnreleased, e.Names[:shown])
	if shown < len(e.Names) {
		text += fmt.Sprintf(" and %d more", len(e.Names)-shown)
	}
	if e.Err != nil {
		text += ": " + errs.TextWithoutPrefix(e.Err)
	}
	return text
}

// Is reports whether target is [ErrUnreleased].
func (e *UnreleasedError) Is(target error) bool { return target == ErrUnreleased }

// Unwrap returns the reasons why the locks were not released.
func (e *UnreleasedError) Unwrap() error { return e.Err }

func newUnreleasedError(names []string, err error) error {
	return &UnreleasedError{Names: names, Err: err}
}
