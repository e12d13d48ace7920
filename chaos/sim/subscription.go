package sim

import (
	"context"
	"os"
	"syscall"
	"time"
)

// subscription is a client's Pub/Sub connection to a master. Network events put notifications into its inbox, and the
// goroutine that called Subscribe passes them to the library.
type subscription struct {
	*link
	// isClosed is true once Subscribe has returned.
	isClosed bool
	// isCloseUnread is true while a master that was paused has not yet read the end of the connection.
	isCloseUnread bool
	// lastArrival is when the newest message reaches the client. The next message must arrive later.
	lastArrival int64
	// published counts the messages that the master has sent.
	published uint64
	inbox     chan notification
}

// notification is the confirmation of a subscription, a message, or the error that ended the subscription.
type notification struct {
	up   bool
	text string
	err  error
}

func (l *link) Subscribe(ctx context.Context, channel string, timeout time.Duration, up func(), onMessage func(string)) error {
	sub := &subscription{link: l, inbox: make(chan notification, 64)}
	l.network.mu.Lock()
	sub.connect(channel, int64(timeout))
	l.network.mu.Unlock()
	defer func() {
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		sub.isClosed = true
		if l.master.stopped {
			sub.closeAfterPause()
		}
		if l.master.subscriptions[channel] == sub && !sub.seemsOpen(l.master) {
			delete(l.master.subscriptions, channel)
		}
	}()
	for {
		select {
		case note := <-sub.inbox:
			switch {
			case note.err != nil:
				return note.err
			case note.up:
				up()
			default:
				onMessage(note.text)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// closeAfterPause lets a paused master notice the end of the subscription only after the requests that wait for it.
func (sub *subscription) closeAfterPause() {
	sub.isCloseUnread = true
	sub.mayLeaveKeys = true // A closing Locker cannot release a key if it has missed the handoff message.
	sub.master.onResume = append(sub.master.onResume, func() {
		sub.schedule(sub.network.now()+resumeTicks*tickPeriod, 0, func() { sub.isCloseUnread = false })
	})
}

// seemsOpen reports whether a master cannot notice the end of the subscription, because nothing from the client reaches
// it. The master then still counts the client as a subscriber, and hands locks off to it. Only plans with Leases or
// Features model this for partitions, so that saved plans keep their histories.
func (sub *subscription) seemsOpen(m *master) bool {
	if sub.isCloseUnread {
		return true
	}
	return (sub.network.plan.Leases || len(sub.network.plan.Features) > 0) && sub.dropsRequests(m)
}

// connect subscribes to a channel. If the master is unreachable, the subscription fails after timeout nanoseconds.
func (sub *subscription) connect(channel string, timeout int64) {
	hash := mix(sub.network.plan.Seed, sub.id, uint64(sub.network.now()), 11)
	delay, lost := sub.conditions.requestDelay(hash)
	sub.schedule(sub.network.now()+delay, hash, func() {
		switch now := sub.network.now(); {
		case sub.isClosed || sub.process.dead():
		case lost || sub.isUnreachable():
			sub.deliver(now+timeout, notification{err: os.ErrDeadlineExceeded})
		case sub.master.downFaults > 0:
			sub.deliver(now+sub.conditions.replyDelay(hash), notification{err: syscall.ECONNREFUSED})
		default:
			sub.master.subscriptions[channel] = sub
			sub.deliver(now+sub.conditions.replyDelay(hash), notification{up: true})
			sub.keepAlive(timeout, false)
		}
	})
}

// keepAlive checks periodically that the master is reachable. It ends the subscription when two checks in a row fail.
func (sub *subscription) keepAlive(every int64, missed bool) {
	sub.scheduleUnless(sub.network.now()+every, 0, &sub.isClosed, func() {
		if missed && sub.isUnreachable() {
			sub.deliver(sub.network.now(), notification{err: os.ErrDeadlineExceeded})
			return
		}
		sub.keepAlive(every, sub.isUnreachable())
	})
}

// deliver schedules the arrival of a notification. A stopped process gets it on resuming, and a killed process never
// does.
func (sub *subscription) deliver(at int64, note notification) {
	sub.schedule(at, sub.published, func() {
		if sub.isClosed || sub.process.dead() || sub.deferIfStopped(func() { sub.deliver(sub.network.now(), note) }) {
			return
		}
		// A full inbox drops the notification, since Pub/Sub does not guarantee delivery.
		if len(sub.inbox) < cap(sub.inbox) {
			sub.inbox <- note
		}
	})
}

// publish implements PUBLISH, and reports whether the master sees a subscriber. The message may be lost, delayed or
// duplicated. That is worse than what TCP does, because the library must never rely on a wake-up.
func (m *master) publish(channel, text string) bool {
	sub := m.subscriptions[channel]
	if sub == nil {
		return false
	}
	if sub.isClosed || sub.process.dead() {
		return sub.seemsOpen(m)
	}
	now := m.network.now()
	sub.published++
	hash := mix(m.network.plan.Seed, sub.id, uint64(now), sub.published, 12)
	if sub.dropsReplies(m) || sub.conditions.losesReply(hash) {
		// A closing Locker cannot release a key if it has missed the handoff message.
		sub.mayLeaveKeys = true
		return true
	}
	sub.lastArrival = sub.nextTick(max(now+sub.conditions.replyDelay(hash)+int64(m.extraLatency), sub.lastArrival+1))
	sub.deliver(sub.lastArrival, notification{text: text})
	if after, again := sub.conditions.duplicates(hash); again {
		sub.deliver(sub.lastArrival+after, notification{text: text})
	}
	return true
}
