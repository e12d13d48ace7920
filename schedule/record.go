package schedule

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// clockAllowance is how long a record outlasts the start window, for hosts whose clocks are behind.
	clockAllowance = 5 * time.Minute
	// holdSuffix ends the Meta of a lock that has been released and is kept by its MinHold.
	holdSuffix = "ended"
)

// record is a mark on the nodes that only one host can write for a due time. It is a released lock with a MinHold.
// A long Lease would also survive a crash, but could keep a restarted node from voting on any lock.
type record struct {
	locker *redlock.Locker
	now    func() time.Time
	name   string
	end    time.Time
	// meta lets this host recognize its own record.
	meta string
	// isAttempted is true once this host has sent its record.
	isAttempted bool
	// leftover is the value that an earlier attempt of this host has left on the nodes, if any.
	leftover string
}

func (c *claim) newRecord(kind string, end time.Time) *record {
	firstChoice := c.name + "/" + kind + "/" + c.due.Format(time.RFC3339Nano)
	name := firstChoice
	// A Locker of package groups accepts only the names that hash to its group. Every host finds the same one.
	for i := 1; errors.Is(checkName(c.locker, name), redlock.ErrConfig); i++ {
		name = firstChoice + "/" + strconv.Itoa(i)
	}
	return &record{locker: c.locker, now: c.now, name: name, end: end, meta: rand.Text()}
}

// checkName returns ErrConfig if the Locker rejects a name. The cancelled context keeps it from contacting the nodes.
func checkName(locker *redlock.Locker, name string) error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := locker.Inspect(ctx, name)
	return err
}

// checkPermission returns ErrConfig if the ACL denies the record's key.
func (r *record) checkPermission(ctx context.Context) error {
	_, err := r.locker.Inspect(ctx, r.name)
	if reply, found := errors.AsType[node.ServerError](err); found && strings.HasPrefix(reply.Error(), "NOPERM") {
		return fmt.Errorf("%w: no permission for the job's records, such as %q: %w", redlock.ErrConfig, r.name, reply)
	}
	return nil
}

// write returns nil if a quorum stores this host's record, and ErrHeld if another host was first.
func (r *record) write(ctx context.Context) error {
	if r.leftover != "" {
		// The leftover cannot serve as the record, because a hold is copied to restarted nodes only if Unlock succeeded.
		_ = r.locker.Release(ctx, r.name, r.leftover) // If the value remains, TryLock fails.
		r.leftover = ""
	}
	// The hold counts from the acquisition. Computing it beforehand means that a suspension can only lengthen it.
	hold := max(r.end.Sub(r.now()), 0)
	lock, err := r.locker.TryLock(ctx, r.name, redlock.Meta(r.meta), redlock.MinHold(hold))
	if err != nil {
		return err
	}
	r.isAttempted = true
	return lock.Unlock(context.WithoutCancel(ctx))
}

// isFirstToWrite writes the record. It also returns true after a failure, so that a message is repeated rather than lost.
func (r *record) isFirstToWrite(ctx context.Context) bool {
	return !errors.Is(r.write(ctx), redlock.ErrHeld)
}

// isTaken reports whether another host has written the record. It also sets leftover, because a write can take effect
// despite an error.
func (r *record) isTaken(ctx context.Context) bool {
	state, _ := r.locker.Inspect(ctx, r.name) // The nodes that did respond may still show the record.
	if !r.isAttempted {
		// One node is enough. Either the other nodes have lost the record, or its writer is still trying.
		return slices.ContainsFunc(state.Nodes, isHold)
	}
	for _, reply := range state.Nodes {
		if isHold(reply) && strings.Contains(reply.Value, r.meta) {
			r.leftover = reply.Value
		}
	}
	return strings.HasSuffix(state.Meta, holdSuffix) && !strings.HasPrefix(state.Meta, r.meta)
}

func isHold(state redlock.NodeState) bool { return strings.HasSuffix(state.Value, holdSuffix) }
