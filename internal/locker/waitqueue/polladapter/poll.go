package polladapter

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

const (
	// unknownWaiter stands for the waiters of other Lockers, whom the node does not name. It sorts before every real
	// waiter with the same ticket, because none of those has a TTL of 0.
	unknownWaiter = "0|unknown-waiter"

	// probeSuffix follows the Locker's ID in the value of the requests that the adapter makes for no waiter.
	probeSuffix = "probe"
	// probeTTL is the TTL in those requests.
	probeTTL = time.Second
	// probeTicketDelay puts a probe behind all waiters, even if the node's clock lags behind those of the others.
	probeTicketDelay = 24 * time.Hour

	// watcherPollInterval is the time between the polls for a watcher, which gets no messages; see isWatcher.
	watcherPollInterval = 100 * time.Millisecond
)

// emulatePoll does the work of a poll with one request for each entry. The flag WakeOthers needs no request, since every
// removal wakes the next waiter. The field Announce has no counterpart.
func (a *adapter) emulatePoll(poll protocol.Poll, decided <-chan struct{}, done func(protocol.Reply)) {
	// Removals go first, or the entries behind them would not be reported as first.
	var requests []protocol.Request
	var stored []protocol.QueueEntry
	for _, entry := range poll.Entries {
		if entry.Live == 0 || isWatcher(entry) {
			requests = append(requests, leaveRequest(poll, entry))
		} else {
			stored = append(stored, entry)
		}
	}
	removals := len(requests)
	slices.SortFunc(stored, func(a, b protocol.QueueEntry) int { return cmp.Compare(a.Ticket, b.Ticket) })
	for _, entry := range stored {
		enter := enterRequest(poll, entry)
		enter.Decided = decided
		requests = append(requests, enter)
	}
	if len(stored) == 0 {
		requests = append(requests, readRequest(poll))
	}

	a.sendAll(requests, func(replies []protocol.Reply) {
		failed := slices.IndexFunc(replies, func(reply protocol.Reply) bool { return reply.Vote == quorum.Unknown })
		if failed >= 0 {
			done(replies[failed])
			return
		}
		result := joinReplies(poll, stored, replies[removals:])
		lockAdmitsSomebody := poll.SlotCount == 0 && (result.Holder == "" || protocol.IsReadersMarker(result.Holder))
		if len(poll.Entries) == 0 && lockAdmitsSomebody {
			a.probeQueue(poll, result, done)
			return
		}
		done(result.Reply())
	})
}

// isWatcher reports whether an entry is that of a set which has given way (R14). The adapter keeps such an entry out of
// the queue. The node would take it for a waiting writer and refuse readers, and would tell only the first watcher of a
// release. Frequent polls find the releases instead.
func isWatcher(entry protocol.QueueEntry) bool { return entry.Ticket >= protocol.WatcherTicketOffset }

// sendAll sends the requests in order, and calls done with their replies when it has all of them.
func (a *adapter) sendAll(requests []protocol.Request, done func([]protocol.Reply)) {
	replies := make([]protocol.Reply, len(requests))
	var outstanding atomic.Int64
	outstanding.Store(int64(len(requests)))
	for i, req := range requests {
		a.Listener.Send(req, func(reply protocol.Reply) {
			protocol.ReplaceIfVoteless(&reply)
			replies[i] = reply
			if outstanding.Add(-1) == 0 {
				done(replies)
			}
		})
	}
}

// probeQueue completes the result of a poll without entries, by standing at the back of the lock's queue for a moment.
// An Enter that only reads does not say whether anybody waits. To assume so would fail a Fair call with a short Wait on
// a free lock, and to assume the opposite would let it overtake.
func (a *adapter) probeQueue(poll protocol.Poll, result protocol.PollReply, done func(protocol.Reply)) {
	probe := probeEntry(poll)
	probe.Ticket = result.Now + uint64(probeTicketDelay.Microseconds())
	probe.Live = time.Millisecond
	a.Listener.Send(enterRequest(poll, probe), func(reply protocol.Reply) {
		// A node may keep reporting an entry that has expired.
		a.Listener.Send(leaveRequest(poll, probe), func(protocol.Reply) {})
		if reply.First {
			result.OtherEntries = nil
		}
		done(result.Reply())
	})
}

// joinReplies makes the reply to a poll from the replies for its stored entries, which are in the order of their
// tickets. If there are none, replies has the reply to a readRequest.
func joinReplies(poll protocol.Poll, stored []protocol.QueueEntry, replies []protocol.Reply) protocol.PollReply {
	// A reader that is first is told that the lock is free even if readers share it, so a writer's reply is preferred.
	writer := slices.IndexFunc(stored, func(entry protocol.QueueEntry) bool { return !protocol.IsReader(entry.Value()) })
	state := replies[max(writer, 0)]
	result := protocol.PollReply{Now: state.Now, NextExpiry: state.Left, Holder: state.Holder, FreeSlots: state.Free}
	if poll.SlotCount == 0 && state.Holder == "" {
		result.FreeSlots = []int{0}
	}
	if slices.ContainsFunc(poll.Entries, isWatcher) && (state.Left < 0 || state.Left > watcherPollInterval) {
		result.NextExpiry = watcherPollInterval // A Locker polls again when a key may have expired.
	}
	if slices.ContainsFunc(poll.Entries, func(entry protocol.QueueEntry) bool { return entry.Value() == state.Holder }) {
		result.Grants = []protocol.Entry{{Key: poll.Key, Value: state.Holder}}
	}

	// The node says only whether an entry is first. So others may stand right behind the last entry that is, and they
	// may need every slot.
	blocked := slices.IndexFunc(replies, func(reply protocol.Reply) bool { return !reply.First })
	if blocked < 0 {
		return result
	}
	others := protocol.QueueEntry{Waiter: unknownWaiter}
	if blocked > 0 {
		others.Ticket = stored[blocked-1].Ticket + 1
	}
	slots := min(max(poll.SlotCount, 1), protocol.MaxFreeSlotsListed)
	result.OtherEntries = slices.Repeat([]protocol.QueueEntry{others}, slots)
	return result
}

// probeEntry returns an entry of the polling Locker that belongs to no call. It has no ticket.
func probeEntry(poll protocol.Poll) protocol.QueueEntry {
	return protocol.QueueEntry{Waiter: protocol.WaiterName(poll.LockerID+probeSuffix, probeTTL)}
}

// readRequest returns a request that reads the lock or semaphore of a poll, and stores nothing.
func readRequest(poll protocol.Poll) protocol.Request { return enterRequest(poll, probeEntry(poll)) }

// enterRequest returns the request that stores or refreshes one entry of a poll.
func enterRequest(poll protocol.Poll, entry protocol.QueueEntry) protocol.Request {
	value, ttl, _ := protocol.ParseWaiterName(entry.Waiter)
	if poll.SlotCount == 0 {
		return protocol.Enter{Key: poll.Key, Value: value, TTL: ttl, Ticket: entry.Ticket, EntryLifetime: entry.Live}.Request()
	}
	return protocol.Slots{
		Family:        poll.Key,
		SlotCount:     poll.SlotCount,
		FirstSlot:     poll.FirstSlot,
		Value:         value,
		TTL:           ttl,
		Ticket:        entry.Ticket,
		EntryLifetime: entry.Live,
	}.Request()
}

// leaveRequest returns the request that removes one entry of a poll. Like a poll, it asks the node to keep a key that
// was handed off to the entry, because another call of the Locker may be taking that key.
func leaveRequest(poll protocol.Poll, entry protocol.QueueEntry) protocol.Request {
	value, ttl, _ := protocol.ParseWaiterName(entry.Waiter)
	if poll.SlotCount == 0 {
		return protocol.Leave{Key: poll.Key, Value: value, TTL: ttl, KeepLock: true}.Request()
	}
	return protocol.LeaveSlots{Family: poll.Key, SlotCount: poll.SlotCount, Value: value, TTL: ttl}.Request()
}
