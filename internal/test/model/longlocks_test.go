package model

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// The random requests of TestModel never fill a page. Here the first page ends among entries that have one expiry.
func TestModelReadsTheSamePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, sender := newComparer(t, protocol.Rules{Guard: true, MaxTTL: time.Second, N: 3}, make(map[protocol.Op]int))
		bootstrap(sender)
		ask := func(req protocol.Request) *protocol.Reply {
			replies := make(chan protocol.Reply, 1)
			sender.Send(req, func(reply protocol.Reply) { replies <- reply })
			reply := <-replies
			return &reply
		}
		request := protocol.CopyPlaceholders{Copier: lockerIDs[0], Turn: time.Second}
		for i := range protocol.LongLocksPerPage + 1 {
			entry := protocol.Entry{Key: fmt.Sprint("k", i), Value: "ended"}
			request.Placeholders = append(request.Placeholders, protocol.LongLock{Entry: entry, Left: time.Hour})
		}
		ask(request.Request())

		first := protocol.LongLockPageOf(ask(protocol.ReadLongLocks{Placeholders: true}.Request()))
		second := protocol.LongLockPageOf(ask(protocol.ReadLongLocks{Placeholders: true, Cursor: first.Cursor}.Request()))
		require.Equal(t, "entries on the second page", len(second.Locks), 1)
	})
}
