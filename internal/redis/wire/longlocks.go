package wire

import (
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// This file has the arguments and results of the scripts that a catch-up runs for long locks (R19) and
// placeholders (R11).

func parseLongLockPage(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	var page protocol.LongLockPage
	var locks []any
	var unread int64
	if !unpackList(result, &page.Votes, &page.Data, &page.Cursor, &locks, &unread) {
		return protocol.Reply{}, false
	}
	page.Unread = int(unread)
	for triple := range slices.Chunk(locks, 3) {
		var lock protocol.LongLock
		if !unpackList(triple, &lock.Key, &lock.Value, &lock.Left) {
			return protocol.Reply{}, false
		}
		page.Locks = append(page.Locks, lock)
	}
	return page.Reply(), true
}

func parseTombstone(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	number, ok := result.(int64)
	tombstone := protocol.Tombstone(number)
	return tombstone.Reply(), ok && tombstone >= protocol.NoTombstone && tombstone <= protocol.TombstoneOfForce
}

func readLongLocksArguments(c *argumentCodec, read *protocol.ReadLongLocks) {
	c.stringArgument(&read.Cursor)
	c.layoutArgument()
	c.evictionStateArgument()
	c.boolArgument(&read.Placeholders)
	c.intArgument(&read.MaxBytes)
}

func copyLongLocksArguments(c *argumentCodec, copyLocks *protocol.CopyLongLocks) {
	c.stringArgument(&copyLocks.Copier)
	c.millisArgument(&copyLocks.Turn)
	c.uintArgument(&copyLocks.SurveyedAt)
	c.evictionStateArgument()
	c.layoutArgument()
	for i := range copyLocks.Locks {
		c.stringArgument(&copyLocks.Locks[i].Value)
		c.millisArgument(&copyLocks.Locks[i].Left)
	}
}

func copyPlaceholdersArguments(c *argumentCodec, copyPlaceholders *protocol.CopyPlaceholders) {
	c.stringArgument(&copyPlaceholders.Copier)
	c.millisArgument(&copyPlaceholders.Turn)
	c.evictionStateArgument()
	for i := range copyPlaceholders.Placeholders {
		placeholder := &copyPlaceholders.Placeholders[i]
		counter := keyspace.CounterIndex(placeholder.Key)
		c.stringArgument(&placeholder.Value)
		c.millisArgument(&placeholder.Left)
		c.intArgument(&counter)
	}
}
