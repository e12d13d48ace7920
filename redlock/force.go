package redlock

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// forceUnlock deletes the values that the nodes have for a name now. A request can reach a node long after its call has
// failed, so one for any value could delete a later holder's lock.
func forceUnlock(ctx context.Context, group *broadcast.Group, name string) error {
	if err := group.Settings.CheckName(name); err != nil {
		return errs.Detail(ErrConfig, err)
	}
	force := protocol.Force{Key: group.Settings.Keys.Key(name)}
	found, err := group.Gather(ctx, protocol.Inspect{Key: force.Key, ListsAll: true}.Request())
	switch {
	case err != nil:
		return err
	case len(group.OwnedNodes) == 0 && found.FailedPermanently():
		// A user's nodes may have Force without Inspect.
	case found.TooFewVoted():
		return found.NoQuorumError()
	case found.Count(quorum.Granted) == 0:
		return nil
	default:
		force.Values = valuesOnAnyNode(found)
	}
	deleted, err := group.Gather(ctx, force.Request())
	if err != nil {
		return err
	}
	if deleted.TooFewVoted() {
		return deleted.NoQuorumError()
	}
	return nil
}

// valuesOnAnyNode returns each value in the replies to an Inspect once.
func valuesOnAnyNode(found broadcast.Tally) []string {
	var values []string
	for _, reply := range found.Replies {
		if reply.Vote == quorum.Granted {
			values = append(values, reply.Holder)
			values = append(values, reply.Readers...)
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}
