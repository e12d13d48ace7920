// Package polladapter supports waiting on a [node.Listener] that does not implement the Poll operation (R13, R14).
//
// Such a node has an older interface, with one request per waiter: Enter and Leave for a lock, Slots and LeaveSlots for
// a semaphore. The adapter translates a poll into these requests, and merges their replies into one poll reply
// (poll.go), so the layers above need only one implementation of waiting.
//
// The node may also ignore the request fields that were introduced with Poll, and the Held field of a Leave. This
// restricts handoffs: see [canHandOff] and [AnyLacksPoll].
package polladapter

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// adapter passes every request on unchanged, until its node turns out to lack Poll.
type adapter struct {
	node.Listener

	// lacksPoll is set before the adapter stores its first queue entry, and is never cleared.
	lacksPoll atomic.Bool

	// hasPoll is set once the node has granted a poll. A later failure is then no sign that it lacks the operation.
	hasPoll atomic.Bool
}

// Wrap returns the node to use in place of one that the user has supplied. That is n itself if n has Poll for
// certain, or is never polled.
//
// The adapter hides all methods of n but those of a Listener and Target. Look for any other optional method on n itself.
func Wrap(n node.Node) node.Node {
	listener, listens := n.(node.Listener)
	_, isRedis := n.(*node.Redis)
	if !listens || isRedis {
		return n
	}
	return &adapter{Listener: listener}
}

// AnyLacksPoll reports whether one of the nodes is served by the adapter. A key that was handed off must then get a
// new value before it counts as a lock, for two reasons:
//
//   - The key holds the value of the waiter's queue entry. A node that ignores Held deletes the key when that entry is
//     removed, and a second client could take the lock. Leaving out the Leave would not do, since one that was sent
//     before the handoff can arrive after it.
//   - The node reports no bound for the tokens of a semaphore, so a permit's token cannot be checked (R15).
func AnyLacksPoll(nodes []node.Node) bool {
	return slices.ContainsFunc(nodes, func(n node.Node) bool {
		a, isAdapter := n.(*adapter)
		return isAdapter && a.lacksPoll.Load()
	})
}

// Target returns the Target of the node, or its Addr if it has none. All clients break a tie by that name, so the adapter
// must not hide it.
func (a *adapter) Target() node.Target {
	if n, ok := a.Listener.(interface{ Target() node.Target }); ok {
		return n.Target()
	}
	return node.Target{Name: a.Addr()}
}

// Send implements [node.Node].
func (a *adapter) Send(req protocol.Request, done func(protocol.Reply)) {
	lacksPoll := a.lacksPoll.Load()
	switch {
	case req.Op == protocol.OpPoll && lacksPoll:
		a.emulatePoll(protocol.PollOf(&req), req.Decided, done)
	case req.Op == protocol.OpPoll && !a.hasPoll.Load():
		a.tryPoll(req, done)
	case req.Op == protocol.OpHandoff && lacksPoll && !canHandOff(protocol.HandoffOf(&req)):
		handoff := protocol.HandoffOf(&req)
		release := protocol.Release{Key: handoff.Key, Value: handoff.Value, RepeatFor: handoff.RepeatFor}.Request()
		release.Decided = req.Decided
		a.Listener.Send(release, done)
	default:
		a.Listener.Send(req, done)
	}
}

// tryPoll sends a poll to a node that may have the operation. After a permanent failure, the node is taken to lack Poll
// only if it answers an Enter or Slots. If that fails too, the cause may be another, such as a wrong password.
func (a *adapter) tryPoll(req protocol.Request, done func(protocol.Reply)) {
	poll := protocol.PollOf(&req)
	decided := req.Decided
	a.Listener.Send(req, func(reply protocol.Reply) {
		if reply.Vote == quorum.Granted {
			a.hasPoll.Store(true)
		}
		if !reply.Permanent || isServerFault(reply.Err) {
			done(reply)
			return
		}
		a.Listener.Send(readRequest(poll), func(read protocol.Reply) {
			protocol.ReplaceIfVoteless(&read)
			switch {
			case read.Permanent:
				done(reply)
			case read.Vote == quorum.Unknown:
				done(read)
			default:
				a.lacksPoll.Store(true)
				a.emulatePoll(poll, decided, done)
			}
		})
	})
}

// isServerFault reports whether an error is about the server behind a node, such as a missing permission. The node has
// then understood the request. The server might still answer an Enter, which does not ask whether it may vote.
func isServerFault(err error) bool {
	return errors.As(err, new(nodeerror.ServerError)) || errors.Is(err, nodeerror.ErrConfig) || errors.Is(err, nodeerror.ErrReplica)
}

// canHandOff reports whether a node without Poll can carry out a handoff. Such a node cannot choose the waiter itself,
// and hands off no permits. It would also hand a key to a set, which accepts no handoff. In these cases a plain release
// takes the place of the handoff, and wakes the first waiter.
func canHandOff(handoff protocol.Handoff) bool {
	value, _, isNamed := protocol.ParseWaiterName(handoff.Successor)
	return isNamed && handoff.SlotCount == 0 && protocol.SetSize(value) == 0
}
