package held

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// lossRecord records when and why a lock was lost. Lock.mu guards all fields except err and errOnce.
type lossRecord struct {
	// at is when the lock was lost, on Go's clock.
	at time.Time

	// cause is why the lock was lost, if the replies to its renewals do not explain the loss.
	cause error

	// failedBid is the latest failed extension, or a Downgrade that has not succeeded yet. It is kept because its
	// replies explain a later loss. Any successful request except a short renewal resets it to nil.
	failedBid *claim.Bid

	// err is the error that Reason returns for a lost lock. errOnce guards it. Computing the error acquires Lock.mu,
	// so the caller of errOnce.Do must not hold that mutex.
	err     error
	errOnce sync.Once

	// emitted is true once emitLossAndReleaseIfExpired has run, so that LockLost is emitted only once.
	emitted bool
}

// Reason implements redlock.Lock.Reason.
func (h *Handle) Reason() error {
	err := h.Err()
	if err != errs.ErrLost {
		return err
	}
	return h.lock.LossError()
}

// recordLossLocked records when the lock was lost, and the cause if that is known.
func (l *Lock) recordLossLocked(cause error) {
	clock := l.table.group.Clock
	l.loss.cause = cause
	l.loss.at = clock.ToGoTime(earlier(clock.Now(), l.validUntil))
	suspension := clock.Suspended() - l.totalSuspensionAtGrant
	if suspension > 0 && l.expiredLocked() {
		l.loss.cause = fmt.Errorf("this machine was suspended for %v", suspension.Round(time.Millisecond))
		// Go's clock stands still during a suspension, so it cannot express when the lock expired. loss.at becomes
		// the last time at which the lock was known to be held.
		candidates := []time.Time{l.loss.at, l.acquiredAtOnGoClock, l.table.expiries.LastFired()}
		l.loss.at = slices.MaxFunc(candidates, time.Time.Compare)
	}
}

// LossError returns ErrLost with the causes, for a lock that is lost. The error is computed only once, because
// later replies would mislead. They may show keys that expired or were released after the loss, or a closed
// Locker.
func (l *Lock) LossError() error {
	l.loss.errOnce.Do(func() { l.loss.err = errs.Detail(errs.ErrLost, l.lossCauses()...) })
	return l.loss.err
}

// lossCauses returns why the lock was lost.
func (l *Lock) lossCauses() []error {
	l.mu.Lock()
	knownCause := l.loss.cause
	failedBid := l.loss.failedBid
	latestBid := cmp.Or(l.loss.failedBid, l.renewal.inFlight)
	maxHoldReached := !l.renewal.stopsAt.IsZero() && !l.validUntil.Before(l.renewal.stopsAt)
	everGranted := l.claim.EverGrantedLocked()
	l.mu.Unlock()

	if knownCause != nil && failedBid != nil {
		return append([]error{knownCause}, failedBid.Tally().NodeErrors()...)
	}
	if knownCause != nil {
		return []error{knownCause}
	}
	if latestBid != nil {
		if causes := explainFailedBid(l.table.group, latestBid.Tally(), everGranted); causes != nil {
			return causes
		}
	}
	switch {
	case l.isLease:
		return []error{errors.New("the Lease expired")}
	case maxHoldReached:
		return []error{errors.New("the MaxHold limit was reached")}
	case l.table.group.Admission.IsOverloaded():
		return []error{errors.New("not renewed in time: the Locker holds too many locks")}
	}
	return []error{errors.New("not renewed in time: this process was paused or starved of CPU")}
}

// explainFailedBid returns why a renewal or a Downgrade was not confirmed, with a NodeError for each node that
// has failed or refused. everGranted says for each node whether it has ever granted the lock.
//
// A node that has not replied yet gets no NodeError, because its request has not timed out. This process may
// simply have been too late to ask, or to read the reply.
func explainFailedBid(group *broadcast.Group, t broadcast.Tally, everGranted []bool) []error {
	var causes []error
	var pendingNodes []string
	for i, vote := range t.Votes {
		switch vote {
		case quorum.Pending:
			pendingNodes = append(pendingNodes, group.Nodes[i].Addr())
		case quorum.Refused, quorum.Unknown:
			if err := explainMissingGrant(t.Replies[i], everGranted[i]); err != nil {
				causes = append(causes, group.NodeError(i, err))
			}
		}
	}
	if t.Outcome == quorum.Undecided {
		causes = append(causes, fmt.Errorf("the lock expired while a request was in flight to %s",
			excerpt.Sources(pendingNodes)))
	}
	return causes
}

// A reply does not tell how a key has vanished. A promoted replica may never have had it, and looks like the old master
// until its quarantine begins. Without the restart guard it always does.
var (
	errKeyMissing   = errors.New("lock no longer exists: its key was deleted or lost")
	errNodeForgot   = errors.New("lock no longer exists: the node restarted, failed over or lost keys")
	errOtherHolder  = errors.New("lock is held by another client")
	errNeverGranted = errors.New("lock was never granted by this node")
)

// explainMissingGrant returns why one node has not confirmed a lock. It returns nil if the node was not asked,
// because the other nodes had already decided.
func explainMissingGrant(reply protocol.Reply, everGranted bool) error {
	switch {
	case reply.Err == nodeerror.ErrWithdrawn:
		return nil
	case reply.Err != nil:
		return reply.Err
	case reply.Holder != "":
		return errOtherHolder
	case protocol.ExtendFoundDataLost(&reply):
		return errNodeForgot
	case !everGranted:
		return errNeverGranted
	}
	// The key counts as missing even if this request has set it again.
	return errKeyMissing
}
