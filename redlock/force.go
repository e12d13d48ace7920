package redlock

import (
	"context"
	"slices"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxForceRounds limits how often ForceUnlock reads the holders. A name whose holder keeps changing is not stuck.
const maxForceRounds = 3

func forceUnlock(ctx context.Context, group *broadcast.Group, name string) error {
	if err := group.Settings.CheckNameOrSlot(name); err != nil {
		return errs.Detail(ErrConfig, err)
	}
	for range maxForceRounds {
		missed, err := deleteHolders(ctx, group, group.Settings.Keys.Key(name))
		if err != nil || !missed {
			return err
		}
	}
	return nil
}

// deleteHolders deletes the values that the nodes have in a key now. A request can reach a node long after its call has
// failed, so one for any value could delete a later holder's lock. missed is true if the value has changed on a majority
// before it could be deleted, as by a Downgrade.
func deleteHolders(ctx context.Context, group *broadcast.Group, key string) (missed bool, err error) {
	force := protocol.Force{Key: key}
	found, err := group.Gather(ctx, protocol.Inspect{Key: key, ListsAll: true}.Request())
	switch {
	case err != nil:
		return false, err
	case len(group.OwnedNodes) == 0 && found.FailedPermanently():
		// A user's nodes may have Force without Inspect. Without values, the request deletes any holder.
	case found.TooFewVoted():
		return false, found.NoQuorumError()
	case found.Count(quorum.Granted) == 0:
		return false, nil
	default:
		force.Values = valuesOnAnyNode(found)
	}
	deleted, err := group.Gather(ctx, force.Request())
	if err != nil {
		return false, err
	}
	if deleted.TooFewVoted() {
		return false, deleted.NoQuorumError()
	}
	changedNodes := 0
	for i, vote := range deleted.Votes {
		if vote == quorum.Refused && found.Votes[i] == quorum.Granted {
			changedNodes++
		}
	}
	return changedNodes >= group.Majority(), nil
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
