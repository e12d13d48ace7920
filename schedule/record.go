package schedule

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

const (
	// clockAllowance is how long a record outlasts the start window, for hosts whose clocks are behind.
	clockAllowance = 5 * time.Minute
	// holdSuffix ends the Meta of a lock that has been released and is kept by its MinHold.
	holdSuffix = ", ended"
)

// record is one host's view of the mark that a due time has been dealt with. On the nodes, the mark is a released lock
// with a MinHold. A long Lease would also survive a crash, but could keep a restarted node from voting on any lock.
type record struct {
	locker *redlock.Locker
	now    func() time.Time
	name   string
	end    time.Time
	// meta lets this host recognize its own record.
	meta string
	// isAttempted is true once this host has sent its record, and isConfirmed once it has seen the record on a quorum.
	isAttempted, isConfirmed bool
}

func newRecord(r *runner, due, windowEnd time.Time) record {
	return record{
		locker: r.locker,
		now:    r.now,
		name:   r.name + "/due/" + due.Format(time.RFC3339Nano),
		end:    windowEnd.Add(clockAllowance),
		meta:   rand.Text(),
	}
}

// write returns nil if a quorum stores this host's record, and ErrHeld if another host was first.
func (r *record) write(ctx context.Context) error {
	if r.isConfirmed {
		return nil
	}
	lock, err := r.locker.TryLock(ctx, r.name, redlock.Meta(r.meta))
	if err != nil {
		return err
	}
	r.isAttempted = true
	lock.SetMinHold(r.end.Sub(r.now()))
	return lock.Unlock(context.WithoutCancel(ctx))
}

// isWrittenByAnother reads the record. It also confirms a write of this host that took effect despite an error.
func (r *record) isWrittenByAnother(ctx context.Context) bool {
	state, _ := r.locker.Inspect(ctx, r.name) // The nodes that did respond may still show the record.
	if !r.isAttempted {
		// One node is enough. Either the other nodes have lost the record, or its writer is still trying.
		return slices.ContainsFunc(state.Nodes, isHold)
	}
	r.isConfirmed = state.Meta == r.meta+holdSuffix
	return !r.isConfirmed && strings.HasSuffix(state.Meta, holdSuffix)
}

func isHold(node redlock.NodeState) bool { return strings.HasSuffix(node.Value, holdSuffix) }
