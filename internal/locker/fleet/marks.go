package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// acknowledgementWait is how long an operator's call waits for a replica, which acknowledges once a second unasked.
	acknowledgementWait = 2 * time.Second
	// acknowledgementPause is the time between two requests meanwhile.
	acknowledgementPause = 100 * time.Millisecond
)

// readAllMarks sends a Mark to every node, and returns ErrNoQuorum unless all answer.
//
// An idle master behind Sentinel answers only after a replica has acknowledged a new write. The handshake of a Locker
// without the restart guard does not wait for that, and an operator's call has no retries of its own.
func (a *Admin) readAllMarks(ctx context.Context) (broadcast.Tally, error) {
	isUnconfirmed := func(r protocol.Reply) bool { return errors.Is(r.Err, nodeerror.ErrReplicaUnconfirmed) }
	giveUpAt := time.Now().Add(acknowledgementWait)
	for {
		marks, err := a.askAll(ctx, protocol.Mark{}.Request())
		if !slices.ContainsFunc(marks.Replies, isUnconfirmed) || !time.Now().Before(giveUpAt) {
			return marks, err
		}
		if err := a.group.Sleep(ctx, acknowledgementPause); err != nil {
			return broadcast.Tally{}, errs.OrGaveUp(ctx, err, nil)
		}
	}
}
