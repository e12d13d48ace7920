package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// quietTimeToRecover is how long a session fault must have stayed away before any answer counts as the node's
// return. An earlier answer proves little, because a read-only server answers everything but writes.
const quietTimeToRecover = time.Second

// transitionLimit is how long a node may abstain without a report for a reason that normally ends by itself, such as the
// catch-up after a quarantine.
const transitionLimit = 5 * time.Second

// longestCheckGap is the longest time between two periodic checks that count as consecutive. After a longer gap, as in a
// suspended process, nothing is known about the time in between. Behind Sentinel the gap itself makes a master abstain.
const longestCheckGap = 2500 * time.Millisecond

// relapseTime keeps the status of a server at its memory limit from flapping. If the server rejects writes again within
// this time, it stays down until it has passed all write checks for as long.
const relapseTime = 30 * time.Second

// StatusReporter decides when the user is told that a node has stopped voting, why, and that it votes again. Thousands
// of requests may meet one fault, so it passes on only the changes.
//
// A node is down while its circuit is open, while its replies have session faults, and while its write checks fail. A
// node that is up may still abstain, for example because it is in quarantine or evicts keys.
type StatusReporter struct {
	// Report is called with the reason when the node stops voting, and with nil when it votes again.
	Report func(error)
	// ManyServers says that the node is a Redis Cluster. The vote of one server says nothing about a fault of another.
	ManyServers bool

	// downCauses has the beginning of each cause that was reported since the node went down. It is empty while
	// the node is up.
	downCauses []string
	// sessionFaultAt is when a reply last had a session fault.
	sessionFaultAt time.Time
	// rejectsWrites is true while the node is down because of its write checks.
	rejectsWrites bool
	// writeCheckFailedAt is when a write check last failed.
	writeCheckFailedAt time.Time
	// hasRelapsed is true if the server began to reject writes within relapseTime of an earlier failed check.
	hasRelapsed bool
	// abstention is the reported reason why the node does not vote although it is up, or nil.
	abstention error
	// abstainsSince is when the periodic checks began to find that the node does not vote. It is zero while it votes.
	abstainsSince time.Time
	// checkedAt is the time of the latest periodic check.
	checkedAt time.Time
}

// RecordDown records why the node is down. The first cause is always reported. A later one is reported once, and
// only if it says more than that the node is unreachable, as when the node comes back as a replica. Causes are
// compared up to their first digit, because the error of an expired certificate includes the time.
func (r *StatusReporter) RecordDown(cause error) {
	text := cause.Error()
	if firstDigit := strings.IndexAny(text, "0123456789"); firstDigit >= 0 {
		text = text[:firstDigit]
	}
	if !r.isDown() || !nodeerror.IsUnreachable(cause) && !slices.Contains(r.downCauses, text) {
		r.downCauses = append(r.downCauses, text)
		r.Report(cause)
	}
}

// recordUp records that the node is up, unless it rejects writes. abstention is the reason why it does not vote, or nil.
func (r *StatusReporter) recordUp(abstention error) {
	r.abstention = abstention
	if abstention == nil {
		r.abstainsSince = time.Time{}
	}
	if r.rejectsWrites {
		return
	}
	r.downCauses = nil
	r.Report(abstention)
}

// RecordWriteCheck records the error of a write check, or nil. It reports only failures. A recovery is reported by the
// RecordAnsweredBatch that follows, and an abstention by RecordReply.
func (r *StatusReporter) RecordWriteCheck(err error, now time.Time) {
	hasFailedRecently := now.Sub(r.writeCheckFailedAt) < relapseTime
	if err == nil || abstentionOf(err) != nil {
		r.rejectsWrites = r.hasRelapsed && hasFailedRecently
		return
	}
	if !r.rejectsWrites {
		r.hasRelapsed = hasFailedRecently
	}
	r.rejectsWrites = true
	r.writeCheckFailedAt = now
	r.RecordDown(err)
}

// RejectsWrites reports whether the node is down because of its write checks. Only a further check can end that.
func (r *StatusReporter) RejectsWrites() bool { return r.rejectsWrites }

// RecordSessionFault records that the node is down with an error that reconnecting may resolve.
func (r *StatusReporter) RecordSessionFault(cause error, now time.Time) {
	r.sessionFaultAt = now
	r.RecordDown(cause)
}

// RecordReply records the server's reply to a request.
func (r *StatusReporter) RecordReply(req *protocol.Request, reply *protocol.Reply, now time.Time) {
	if nodeerror.IsSessionFault(reply.Err) {
		r.RecordSessionFault(reply.Err, now)
		return
	}
	if r.isDown() && r.ManyServers {
		return
	}
	abstention := abstentionOf(reply.Err)
	switch {
	case abstention != nil && (r.isDown() || r.abstention == nil):
		r.recordUp(abstention)
	case provesVoting(req, reply.Vote) && (r.isDown() || r.abstention != nil):
		r.recordUp(nil)
	}
}

// RecordCheck records the result of a periodic check. abstention is the reason why the node does not vote, or nil.
//
// A node that is down stays so: a server that refuses all writes passes the check.
func (r *StatusReporter) RecordCheck(abstention error, now time.Time) {
	reason := abstentionOf(abstention)
	if r.measureAbstention(abstention != nil, now) >= transitionLimit {
		reason = reasonIncludingTransitions(abstention)
	}
	switch {
	case r.isDown():
		r.abstention = reasonIncludingTransitions(abstention)
	case reason != nil && (r.abstention == nil || isQuarantine(reason) != isQuarantine(r.abstention)):
		r.recordUp(reason)
	case abstention == nil && r.abstention != nil:
		r.recordUp(nil)
	}
}

// measureAbstention records a periodic check, and returns for how long consecutive checks have found the node abstaining.
func (r *StatusReporter) measureAbstention(abstains bool, now time.Time) time.Duration {
	followsGap := now.Sub(r.checkedAt) > longestCheckGap
	r.checkedAt = now
	if !abstains {
		r.abstainsSince = time.Time{}
		return 0
	}
	if r.abstainsSince.IsZero() || followsGap {
		r.abstainsSince = now
	}
	return now.Sub(r.abstainsSince)
}

// RecordReconnect records that a node which was down has passed a handshake. abstention is the reason why it does not
// vote, or nil.
func (r *StatusReporter) RecordReconnect(abstention error) {
	r.recordUp(reasonIncludingTransitions(abstention))
}

// RecordHandshake records the result of a handshake that was made for a request. abstention is the reason why the node
// does not vote, or nil. A node that is down stays so, and the reason is reported when it returns.
func (r *StatusReporter) RecordHandshake(abstention error) {
	if r.isDown() {
		r.abstention = reasonIncludingTransitions(abstention)
	}
}

// RecordAnsweredBatch records that the server has answered a whole batch. A node that is down counts as up again if it
// has had no session fault for a second. This lets a node recover even if it receives no lock requests.
func (r *StatusReporter) RecordAnsweredBatch(now time.Time) {
	if r.isDown() && now.Sub(r.sessionFaultAt) >= quietTimeToRecover {
		r.recordUp(r.abstention)
	}
}

// IsVoting reports whether the node was last reported neither as down nor as abstaining.
func (r *StatusReporter) IsVoting() bool { return !r.isDown() && r.abstention == nil }

func (r *StatusReporter) isDown() bool { return len(r.downCauses) > 0 }

func isQuarantine(err error) bool { return errors.Is(err, nodeerror.ErrQuarantine) }

// abstentionOf returns the reason to report if the error of a reply says that the node declines to vote.
func abstentionOf(err error) error {
	switch {
	case err == nodeerror.ErrNoValidEpoch:
		return nodeerror.ErrDataLost
	case isQuarantine(err), errors.Is(err, nodeerror.ErrLayout), err == nodeerror.ErrEvictsUnguarded:
		return err
	}
	return nil
}

// reasonIncludingTransitions is like abstentionOf, but also returns a reason for a step that is normally too short to be
// reported, such as the catch-up. A node that was down must not be reported as voting during such a step.
func reasonIncludingTransitions(abstention error) error {
	if abstention == nil {
		return nil
	}
	return cmp.Or(abstentionOf(abstention), fmt.Errorf("%w: %w", nodeerror.ErrQuarantine, abstention))
}

// provesVoting reports whether a vote shows that the node is out of quarantine. A vote on a renewal
// does not, because nodes in quarantine grant renewals too.
func provesVoting(req *protocol.Request, vote quorum.Vote) bool {
	switch req.Op {
	case protocol.OpAcquire, protocol.OpAcquireAll, protocol.OpResume, protocol.OpPoll:
		return vote != quorum.Unknown
	case protocol.OpMark, protocol.OpCheckWrite:
		return vote == quorum.Granted
	case protocol.OpCatchUp:
		// A probe is granted while the copy of the long locks is still to come, and that may fail.
		return vote == quorum.Granted && protocol.ParametersOf[protocol.CatchUp](req).LongLockStep != protocol.ProbeBeforeCopy
	}
	return false
}
