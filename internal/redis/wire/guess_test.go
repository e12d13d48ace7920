package wire_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// permitFamily is the semaphore that firstPermit belongs to.
const permitFamily = "{s}:permit"

func acquireOf(key, value string, standing protocol.Standing, slotCount int) protocol.Request {
	return protocol.Acquire{Key: key, Value: value, TTL: time.Minute, Standing: standing, SlotCount: slotCount}.Request()
}

// acquireAllOf returns a request for two keys.
func acquireAllOf(first, second string, standing protocol.Standing, slotCount int) protocol.Request {
	entries := []protocol.Entry{{Key: first, Value: valueOf("A", "1")}, {Key: second, Value: valueOf("A", "2")}}
	return protocol.AcquireAll{Entries: entries, TTL: time.Minute, Standing: standing, SlotCount: slotCount}.Request()
}

// A Newcomer may overtake each of these waiters, because none has waited for 50 ms.
func TestYieldingRequestOvertakesNoLiveWaiter(t *testing.T) {
	t.Parallel()
	const secondPermit = permitFamily + ":1"
	lockWaiter := valueOf("B", "w")
	permitWaiter := protocol.WithSlotCount(lockWaiter, 2)
	for name, kind := range map[string]struct {
		queue, waiter string
		request       protocol.Request
	}{
		"lock":                    {"k", lockWaiter, acquireOf("k", holderValue, "", 0)},
		"reader behind a reader":  {"k", valueOf("B", "~"), acquireOf("k", valueOf("A", "~"), "", 0)},
		"multi-lock":              {"k", lockWaiter, acquireAllOf("a", "k", "", 0)},
		"permit":                  {permitFamily, permitWaiter, acquireOf(firstPermit, holderValue, "", 2)},
		"multi-lock with permits": {permitFamily, permitWaiter, acquireAllOf(firstPermit, secondPermit, "", 2)},
	} {
		for state, row := range map[string]struct {
			standing  protocol.Standing
			isWatcher bool
			age       time.Duration
			vote      quorum.Vote
		}{
			"a Newcomer overtakes": {standing: protocol.Newcomer, age: time.Millisecond, vote: quorum.Granted},
			"a recent waiter":      {standing: protocol.Yielding, age: time.Millisecond, vote: quorum.Refused},
			"a watcher":            {standing: protocol.Yielding, age: time.Millisecond, isWatcher: true, vote: quorum.Granted},
			"a lapsed entry":       {standing: protocol.Yielding, age: 30 * time.Millisecond, vote: quorum.Granted},
		} {
			runOnEmbeddedServer(t, name+"/"+state, func(f *embeddedFixture) {
				now := uint64(time.Now().UnixMicro())
				entry := protocol.QueueEntry{Waiter: protocol.WaiterName(kind.waiter, time.Minute), Ticket: now, Live: 20 * time.Millisecond}
				if row.isWatcher {
					entry.Waiter = protocol.WithSetSize(entry.Waiter, 2)
					entry.Ticket += protocol.WatcherTicketOffset
				}
				queue := f.enqueue(kind.queue, kind.request.Slots, entry)
				f.do("PERSIST", queue) // Other entries could keep the queue from expiring with this one.
				time.Sleep(row.age)
				req := kind.request
				req.Standing = row.standing
				require.Equal(f, "vote", f.send(req).Vote, row.vote)
			})
		}
	}
}

// enqueue adds an entry of Locker B to the queue of a lock or semaphore, and returns the key of that queue.
func (f *embeddedFixture) enqueue(key string, slotCount int, entry protocol.QueueEntry) (queue string) {
	f.Helper()
	f.send(protocol.Poll{Key: key, SlotCount: slotCount, LockerID: lockerID("B"), Entries: []protocol.QueueEntry{entry}}.Request())
	queue = keyspace.Queue(key)
	if slotCount > 0 {
		queue = keyspace.SemaphoreQueue(key)
	}
	require.NoError(f, f.client.ZScore(f.Context(), queue, entry.Waiter).Err())
	return queue
}

func describeListing(listing *protocol.Reply) string {
	if listing == nil {
		return "none"
	}
	return fmt.Sprint("free ", listing.Free, ", spare ", listing.HasSpareSlots)
}

func TestOnlyARefusedGuessHasAListing(t *testing.T) {
	t.Parallel()
	secondPermit := keyspace.Slot(permitFamily, 1)
	for name, row := range map[string]struct {
		request protocol.Request
		vote    quorum.Vote
		listing string
	}{
		"a wrong guess":        {acquireOf(firstPermit, holderValue, protocol.Trying, 3), quorum.Refused, "free [1 2], spare true"},
		"a wrong guess of two": {acquireAllOf(secondPermit, firstPermit, protocol.Trying, 3), quorum.Refused, "free [1 2], spare true"},
		"a full semaphore":     {acquireOf(firstPermit, holderValue, protocol.Trying, 1), quorum.Refused, "free [], spare true"},
		"a correct guess":      {acquireOf(secondPermit, holderValue, protocol.Trying, 3), quorum.Granted, "none"},
		"no guess":             {acquireOf(firstPermit, holderValue, protocol.Trying, 0), quorum.Refused, "none"},
		"no guess of two":      {acquireAllOf(secondPermit, firstPermit, protocol.Trying, 0), quorum.Refused, "none"},
	} {
		runOnEmbeddedServer(t, name, func(f *embeddedFixture) {
			f.do("SET", firstPermit, "other", "EX", 60)
			reply := f.send(row.request)
			require.Equal(f, "vote", reply.Vote, row.vote)
			require.Equal(f, "listing", describeListing(reply.Listing), row.listing)
		})
	}
}

func TestBatchHasAtMostEightListingsForEachSemaphore(t *testing.T) {
	t.Parallel()
	runOnEmbeddedServer(t, "embedded", func(f *embeddedFixture) {
		const guessesPerSemaphore = 10
		var batch []protocol.Request
		for _, family := range []string{permitFamily, "{other}:permit"} {
			for slot := range guessesPerSemaphore {
				key := keyspace.Slot(family, slot)
				f.do("SET", key, "other", "EX", 60)
				batch = append(batch, acquireOf(key, holderValue, protocol.Trying, 20))
			}
		}
		for i, reply := range f.sendBatch(batch...) {
			require.Equal(f, "vote", reply.Vote, quorum.Refused)
			require.Equal(f, fmt.Sprint("reply ", i, " has a listing"), reply.Listing != nil, i%guessesPerSemaphore < 8)
		}
	})
}

// Only a large semaphore has a key with vacancies. Here that key has the wrong type.
func TestErrorInAListingOmitsOnlyThatListing(t *testing.T) {
	t.Parallel()
	runOnEmbeddedServer(t, "embedded", func(f *embeddedFixture) {
		const size = 2 * protocol.MaxSlotsReadDirectly
		f.do("SET", firstPermit, "other", "EX", 60)
		wrongGuess := acquireOf(firstPermit, holderValue, protocol.Trying, size)
		require.Equal(f, "a listing before the error", f.send(wrongGuess).Listing != nil, true)
		vacancies := f.client.Keys(f.Context(), keyspace.QueuePrefix+"*").Val()
		require.Equal(f, "keys with vacancies", len(vacancies), 1)
		f.do("SET", vacancies[0], "text")

		replies := f.sendBatch(wrongGuess, acquireOf(keyspace.Slot(permitFamily, 1), holderValue, protocol.Trying, size))
		require.Equal(f, "vote on the correct guess", replies[1].Vote, quorum.Granted)
		ofSet := f.send(acquireAllOf(firstPermit, keyspace.Slot(permitFamily, 2), protocol.Trying, size))
		for _, reply := range []protocol.Reply{replies[0], ofSet} {
			require.Equal(f, "vote", reply.Vote, quorum.Refused)
			require.Equal(f, "holder", reply.Holder, "other")
			require.Equal(f, "listing", describeListing(reply.Listing), "none")
		}
	})
}
