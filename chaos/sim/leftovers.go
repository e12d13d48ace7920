package sim

import (
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// recordCopies records which long locks (R19) and placeholders (R11) this batch has copied to its master or pruned there.
// Other clients do that, so the check for leftover keys cannot always blame the Locker that owns the lock.
func (b *batch) recordCopies() {
	for _, req := range b.requestsOf(protocol.OpCopyLongLocks) {
		for _, lock := range protocol.ParametersOf[protocol.CopyLongLocks](&req).Locks {
			b.conn.master.recordCopy(lock)
		}
	}
	for _, req := range b.requestsOf(protocol.OpCopyPlaceholders) {
		for _, placeholder := range protocol.ParametersOf[protocol.CopyPlaceholders](&req).Placeholders {
			b.conn.master.recordCopy(placeholder)
		}
	}
}

// requestsOf returns the requests of one operation in this batch.
func (b *batch) requestsOf(op protocol.Op) []protocol.Request {
	var requests []protocol.Request
	source, hash := wire.ScriptOf(op)
	for _, words := range b.commands {
		if len(words) < 2 || words[1] != hash && words[1] != source {
			continue
		}
		command, _ := wire.ParseCommand(words)
		requests = append(requests, command.Requests...)
	}
	return requests
}

// recordCopy marks the link from the owner of a copied or pruned lock to m.
func (m *master) recordCopy(lock protocol.LongLock) {
	m.eachLink(func(l *link) {
		if l.lockerID == "" || !strings.HasPrefix(lock.Value, l.lockerID) {
			return
		}
		if lock.Left > 0 {
			l.hasCopiedLock = true
		} else {
			// The lock was copied just as it was released. Such a copy is pruned and left to expire.
			l.mayLeaveKeys = true
		}
	})
}

// mayHaveMissedRelease reports whether a fault may have prevented a release from taking effect on the link's master.
func (l *link) mayHaveMissedRelease() bool {
	return l.mayLeaveKeys || l.boot != l.master.boot || l.master.downFaults > 0 || l.isUnreachable()
}

// toleratesLeftovers reports whether the link's master may still have keys of a closed Locker, given all links of that
// Locker. A long lock whose release one node has missed looks like a held lock, so a catch-up copies it to other nodes.
func (l *link) toleratesLeftovers(links []*link) bool {
	if l.hasCopiedLock {
		return slices.ContainsFunc(links, (*link).mayHaveMissedRelease)
	}
	return l.mayHaveMissedRelease()
}
