package redlock

import (
	"fmt"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
)

// Errors returned by this package. Use [errors.Is] to check for them. The message of a failed acquisition includes
// the lock name, quoted and truncated to 100 bytes, so names should not contain secrets. For a multi-lock, it names
// a lock that is held, or else up to three of the requested locks. Errors about an invalid argument or a closed Locker
// may omit the name.
//
// A message names identical node errors once, and shortens a long list to a few examples and a count. [errors.Is] and
// [errors.As] still examine every cause.
var (
	// ErrHeld indicates that another client holds the lock or is currently acquiring it. It is returned only when
	// enough nodes responded to establish this.
	ErrHeld = errs.ErrHeld
	// ErrNoQuorum indicates that too few nodes responded in time, or that a tie between clients could not be resolved
	// (see [Locker.TryLock]). The state of the lock is unknown. The error includes a [NodeError] for each node that
	// failed. There may be no NodeErrors after a tie, or if a backlog of other calls on this Locker left no time for an
	// attempt before the [Wait] limit.
	ErrNoQuorum = errs.ErrNoQuorum
	// ErrOverloaded indicates that the Locker has stopped acquiring locks because renewals of its existing locks are
	// falling behind. The condition clears automatically after a temporary burst, or otherwise once enough locks are
	// released. Blocking calls wait for it to clear and return this error only if they time out. The error also matches
	// ErrNoQuorum, or ErrHeld if the call had previously found the lock held.
	ErrOverloaded = errs.ErrOverloaded
	// ErrWrongType indicates that a node replied with WRONGTYPE, usually because the lock's key is not a string. The
	// key may be application data, or a lock held by another library, such as Redisson or Symfony. The error of an
	// acquisition then does not match ErrNoQuorum. If a majority of the nodes are down, such a key may go unnoticed.
	ErrWrongType = errs.ErrWrongType
	// ErrLost indicates that a previously held lock is no longer valid, because it expired or too few nodes still store
	// its value. Another client may now hold the lock.
	ErrLost = errs.ErrLost
	// ErrReleased indicates that the lock was released or detached.
	ErrReleased = errs.ErrReleased
	// ErrNotHeld indicates that a method was called on a nil or zero-value Lock.
	ErrNotHeld = errs.ErrNotHeld
	// ErrClosed indicates that the Locker is closing or has been closed.
	ErrClosed = errs.ErrClosed
	// ErrUnreleased indicates that some locks were not unlocked or could not be released, and may remain on the nodes
	// until they expire. The error is an [*UnreleasedError], which lists the lock names.
	ErrUnreleased = errs.ErrUnreleased
	// ErrDuplicateNode indicates that the same server is listed twice, which would give it two votes.
	ErrDuplicateNode = errs.ErrDuplicateNode
	// ErrConfig indicates an invalid option, an invalid lock name, a misconfigured node, or an input that exceeds its
	// limit (see https://github.com/quorumlock/redlock/blob/main/docs/reference.md#limits). The error includes every
	// problem that was found.
	ErrConfig = errs.ErrConfig
)

// NodeError describes the failure of a single node. The error returned by an operation includes a NodeError for each
// node that failed.
type NodeError struct {
	// Node is the node's address, or the name assigned with WithNodeNames.
	Node string
	// Err is the underlying server or connection error.
	Err error
}

// Error returns the node name followed by the underlying error message.
func (e *NodeError) Error() string {
	return "redlock: node " + excerpt.Host(e.Node) + ": " + errs.TextWithoutPrefix(e.Err)
}

// Unwrap returns the underlying server or connection error.
func (e *NodeError) Unwrap() error { return e.Err }

// Is reports whether target is [ErrWrongType] and the node replied with WRONGTYPE.
func (e *NodeError) Is(target error) bool {
	return target == ErrWrongType && nodeerror.IsWrongType(e.Err)
}

func newNodeError(addr string, err error) error { return &NodeError{Node: addr, Err: err} }

// UnreleasedError lists the locks that a Locker has not released. It matches [ErrUnreleased].
type UnreleasedError struct {
	// Names contains the sorted lock names, without the key prefix. Semaphore permits are listed by slot name, such as
	// "pool:{pool}:permit:3". Any of these names can be passed to [Locker.Inspect] or [Locker.ForceUnlock].
	Names []string
	// Err contains the reasons, including a [NodeError] for each node that did not confirm a release.
	Err error
}

// maxNamesInText limits the names in the text of an UnreleasedError, which may have thousands.
const maxNamesInText = 10

// Error returns the first few lock names followed by the underlying error message.
func (e *UnreleasedError) Error() string {
	shown := min(len(e.Names), maxNamesInText)
	quoted := make([]string, shown)
	for i := range quoted {
		quoted[i] = excerpt.Quote(e.Names[i])
	}
	text := fmt.Sprintf("%v: %v", ErrUnreleased, quoted)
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

// Unwrap returns the errors that prevented the locks from being released.
func (e *UnreleasedError) Unwrap() error { return e.Err }

func newUnreleasedError(names []string, err error) error {
	return &UnreleasedError{Names: names, Err: err}
}
