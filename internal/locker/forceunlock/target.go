package forceunlock

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// maxPauseBetweenReadings is the default node timeout. A longer node timeout must not use up the caller's deadline.
const maxPauseBetweenReadings = 250 * time.Millisecond

// target is one lock of an Operation.
type target struct {
	group *broadcast.Group
	name  string

	// firstReading is nil until a quorum has reported the lock's holders.
	firstReading *reading
	// foreignErr is set if the first reading has found a foreign value.
	foreignErr error
	// isBlocked is true if the nodes that answered the first reading without a foreign value are not a majority.
	isBlocked bool
	// deleted is true once any node has confirmed a deletion.
	deleted bool
}

// reading records which nodes had which values in the key of a lock. It omits foreign values, which this library did
// not write, so that they are never deleted.
type reading struct {
	finishedAt   time.Time
	votes        []quorum.Vote
	nodesByValue map[string][]int
	// foreignNodes is the number of nodes that had a foreign value.
	foreignNodes int
}

func newReading(tally broadcast.Tally) *reading {
	r := &reading{finishedAt: time.Now(), votes: tally.Votes, nodesByValue: make(map[string][]int)}
	for i, reply := range tally.Replies {
		if reply.Vote != quorum.Granted {
			continue
		}
		// A barrier lists the foreign value that it has displaced among its readers.
		values := append([]string{reply.Holder}, reply.Readers...)
		isForeign := func(value string) bool { return !claim.IsOwnContent(value, reply.Left) }
		if slices.ContainsFunc(values, isForeign) {
			r.foreignNodes++
		}
		for _, value := range slices.DeleteFunc(values, isForeign) {
			r.nodesByValue[value] = append(r.nodesByValue[value], i)
		}
	}
	return r
}

// countNodesWithHolder returns how many nodes had a value or one of its replacements. A holder that replaces its value
// during the reading may have neither the old nor the new value on a majority.
func (r *reading) countNodesWithHolder(value string) int {
	nodes := make(map[int]bool)
	for _, variant := range withReplacements([]string{value}) {
		for _, i := range r.nodesByValue[variant] {
			nodes[i] = true
		}
	}
	return len(nodes)
}

// hasChanged reports whether a value has appeared or disappeared on a node that answered both readings.
func hasChanged(value string, first, second *reading) bool {
	for i := range first.votes {
		answeredBoth := first.votes[i] != quorum.Unknown && second.votes[i] != quorum.Unknown
		wasThere := slices.Contains(first.nodesByValue[value], i)
		isThere := slices.Contains(second.nodesByValue[value], i)
		if answeredBoth && wasThere != isThere {
			return true
		}
	}
	return false
}

func (t *target) key() string { return t.group.Settings.Keys.Key(t.name) }

// inspect asks all nodes for the holders of the lock. It returns an error unless a quorum answers.
func (t *target) inspect(ctx context.Context) (broadcast.Tally, error) {
	tally, err := t.group.Gather(ctx, protocol.Inspect{Key: t.key(), ListsAll: true}.Request())
	if err == nil && tally.TooFewVoted() {
		err = tally.NoQuorumError()
	}
	return tally, err
}

func (t *target) readHolders(ctx context.Context) error {
	if t.firstReading != nil {
		return nil
	}
	if err := t.group.Settings.CheckNameOrSlot(t.name); err != nil {
		return errs.Detail(errs.ErrConfig, err)
	}
	tally, err := t.inspect(ctx)
	if err != nil {
		return err
	}
	t.firstReading = newReading(tally)
	if foreign := t.firstReading.foreignNodes; foreign > 0 {
		answered := len(tally.Votes) - tally.Count(quorum.Unknown)
		t.isBlocked = answered-foreign < t.group.Majority()
		t.foreignErr = explainForeignValues(t.name, foreign, tally)
	}
	return nil
}

func (t *target) deleteHolders(ctx context.Context) error {
	holders, err := t.holdersToDelete(ctx)
	if err != nil {
		return err
	}
	if len(holders) == 0 {
		return nil
	}
	force := protocol.Force{Key: t.key(), Values: withReplacements(holders)}
	tally, err := t.group.Gather(ctx, force.Request())
	if err != nil {
		return err
	}
	t.deleted = tally.Count(quorum.Granted) > 0
	if tally.TooFewVoted() {
		return tally.NoQuorumError()
	}
	return nil
}

// holdersToDelete returns the values of the first reading, except those of clients that were just acquiring the lock.
//
// The nodes are not read at the same instant. A value on a minority is therefore either a leftover key, or the next
// holder as seen by the nodes that were read last. A second reading tells them apart, since a leftover does not change.
func (t *target) holdersToDelete(ctx context.Context) ([]string, error) {
	first := t.firstReading
	if first == nil {
		return nil, nil
	}
	values := slices.Sorted(maps.Keys(first.nodesByValue))
	wasOnMinority := func(value string) bool { return first.countNodesWithHolder(value) < t.group.Majority() }
	if !slices.ContainsFunc(values, wasOnMinority) {
		return values, nil
	}
	// The pause gives an acquire that is in flight time to reach the other nodes.
	pause := min(t.group.Settings.NodeTimeout, maxPauseBetweenReadings)
	if err := t.group.Sleep(ctx, pause-time.Since(first.finishedAt)); err != nil {
		return nil, errs.OrGaveUp(ctx, err, nil)
	}
	tally, err := t.inspect(ctx)
	if err != nil {
		return nil, err
	}
	second := newReading(tally)
	isNextHolder := func(value string) bool { return wasOnMinority(value) && hasChanged(value, first, second) }
	return slices.DeleteFunc(values, isNextHolder), nil
}

// withReplacements adds the values that the holders would leave by a Downgrade or a MinHold, so that neither escapes
// the deletion.
func withReplacements(holders []string) []string {
	var values []string
	for _, holder := range holders {
		values = append(values, holder, claim.PlaceholderValue(holder))
		if !protocol.IsReader(holder) {
			reader := claim.DowngradedValue(holder)
			values = append(values, reader, claim.PlaceholderValue(reader))
		}
	}
	return values
}
