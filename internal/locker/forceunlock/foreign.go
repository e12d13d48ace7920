package forceunlock

import (
	"slices"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// foreignValueAdvice addresses both an application and the user of the command.
const foreignValueAdvice = "if it is application data, check the lock name and WithKeyPrefix (--prefix); " +
	"if it is another library's lock, read its value with Inspect (redlock inspect --values) " +
	"and pass it to Release (redlock unlock --value)"

// checkForeignValues returns an ErrHeld if the nodes that have answered without a foreign value are not a majority.
// The error must not quote the value, which may be application data.
func (t *target) checkForeignValues(tally broadcast.Tally) error {
	foreign := broadcast.Count(tally.Replies, hasForeignValue)
	answered := len(tally.Votes) - tally.Count(quorum.Unknown)
	if answered-foreign >= t.group.Majority() {
		return nil
	}
	err := tally.Explain(errs.ErrHeld,
		"%d of %d nodes store a string %s that this library did not write and does not delete: %s",
		foreign, len(tally.Votes), describeExpiry(tally.Replies), foreignValueAdvice)
	return errs.Named(err, errs.Lock, t.name)
}

// hasForeignValue reports whether a node has a value that this library did not write. A barrier counts if it lists
// one, because that value keeps the key after the others are deleted.
func hasForeignValue(reply *node.Reply) bool {
	if reply.Vote != quorum.Granted {
		return false
	}
	isForeign := func(value string) bool { return !claim.HasValueFormat(value) }
	return !claim.IsOwnContent(reply.Holder, reply.Left) || slices.ContainsFunc(reply.Readers, isForeign)
}

// describeExpiry tells the user whether waiting will help.
func describeExpiry(replies []node.Reply) string {
	neverExpires := func(reply node.Reply) bool { return reply.Vote == quorum.Granted && reply.Left < 0 }
	if slices.ContainsFunc(replies, neverExpires) {
		return "without an expiry"
	}
	return "with an expiry"
}
