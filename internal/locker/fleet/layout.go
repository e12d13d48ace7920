package fleet

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// ConfirmGroupCount returns nil if group 0 has confirmed the number of groups, or if this is group 0. A client with a
// wrong number would look for a name in the wrong fleet, so it must take no lock before that (R17). For stallTimeout,
// see ConfirmLayout.
func (a *Admin) ConfirmGroupCount(ctx context.Context, stallTimeout time.Duration) error {
	if confirmLayout := a.group.Settings.Group.ConfirmLayoutOfGroup0; confirmLayout != nil {
		return confirmLayout(ctx, stallTimeout)
	}
	return nil
}

// ConfirmLayout returns nil once a majority of the nodes has had an epoch with this Locker's layout, which includes
// the number of groups (R17). The nodes need not vote yet. On a new fleet it starts their quarantine, since that
// is what stores the layout. The error is ErrConfig if a node has another layout, or if waiting cannot help.
//
// stallTimeout limits the wait for silent nodes, which still get the node timeout.
func (a *Admin) ConfirmLayout(ctx context.Context, stallTimeout time.Duration) error {
	if a.layoutConfirmed.Load() || !a.group.Settings.RestartGuard { // Without the guard there are no epochs.
		return nil
	}
	began := time.Now()
	t, err := a.sendEmptyPoll(ctx, stallTimeout)
	stallTimeout -= time.Since(began)
	// A new node gets its epoch only after the first request, so it is asked again however little time is left.
	mayAskAgain := stallTimeout > 0 || broadcast.Count(t.Replies, lacksEpoch) > 0
	if err == nil && mayAskAgain && !broadcast.IsMajority(t.Replies, showsOwnLayout) {
		t, err = a.sendEmptyPoll(ctx, stallTimeout)
	}
	if err != nil {
		return err
	}
	for i, reply := range t.Replies {
		if errors.Is(reply.Err, nodeerror.ErrClientConfig) {
			return errs.Detail(errs.ErrConfig, a.group.NodeError(i, reply.Err))
		}
	}
	const need = "group 0 must confirm the number of groups before any lock can be acquired"
	switch {
	case broadcast.IsMajority(t.Replies, showsOwnLayout):
		a.layoutConfirmed.Store(true)
		return nil
	case t.FailedPermanently():
		return t.Explain(errs.ErrConfig, need)
	}
	return t.Explain(errs.ErrNoQuorum, need)
}

// sendEmptyPoll sends a request that passes the restart guard, and changes no lock or queue.
func (a *Admin) sendEmptyPoll(ctx context.Context, stallTimeout time.Duration) (broadcast.Tally, error) {
	poll := protocol.Poll{Key: a.group.Settings.Keys.Key(keyspace.ProbeName("layout"))}.Request()
	return a.group.GatherWithin(ctx, poll, stallTimeout)
}

func lacksEpoch(reply *protocol.Reply) bool { return errors.Is(reply.Err, nodeerror.ErrNoValidEpoch) }

// showsOwnLayout reports whether the reply to a Poll comes from a node whose epoch has the client's layout.
func showsOwnLayout(reply *protocol.Reply) bool {
	inQuarantine := errors.Is(reply.Err, nodeerror.ErrQuarantine) && reply.Left > 0
	return reply.Vote == quorum.Granted || inQuarantine || reply.Behind
}
