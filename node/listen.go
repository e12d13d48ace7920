package node

import (
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"time"
)

// Listener is a Node that sends messages to the clients that wait for a key. Its Poll
// and Pass must work. Other Nodes need not support these operations.
type Listener interface {
	Node
	// Listen receives the messages to the Locker named id, and calls hear for each. It
	// calls up whenever the subscription starts or stops working. Neither function may
	// block. stop ends the subscription, and does not wait. ok is false if this node
	// cannot send messages.
	Listen(id string, hear func(Message), up func(bool)) (stop func(), ok bool)
}

// LockerID is the length of a Locker's name. Every value begins with the name of its
// Locker, so a node knows to which Locker to send a message about it.
const LockerID = 11

// MessageKind says what a Message is about.
type MessageKind string

const (
	// Granted: the key now holds Value. Token is the node's counter.
	Granted MessageKind = "granted"
	// Free: the key was released. Value is the first waiter; Next is the same waiter as
	// it stands in the queue.
	Free MessageKind = "free"
	// Waits: the key holds Value, and Next waits for it.
	Waits MessageKind = "waits"
	// Forced: Force deleted the key, which held Value.
	Forced MessageKind = "forced"
)

// Message is what a node sends to a Locker about a key and one of its values.
type Message struct {
	At         uint64 // when it was sent, in µs on the node's clock; it may arrive late
	Kind       MessageKind
	Key, Value string
	Token      uint64
	Next       string // the first in the queue behind Value; empty if there is none, and for a permit
	// Rival is the ticket of the first waiter of another Locker, after a Pass with a Suffix. It is
	// 0 if there is none.
	Rival uint64
}

// QueueKey is the key of the queue for a lock's key. It is in the same hash slot. The
// queue is a sorted set of waiters, ordered by ticket. Each name has its own queue, and
// so has each semaphore: QueuePrefix and its Family. queue_of in queuekey.lua computes the
// same keys.
func QueueKey(key string) string {
	if !hasTag(key) {
		return QueuePrefix + "{" + key + "}"
	}
	return QueuePrefix + ":" + key // otherwise "{x}" would use the queue of "x"
}

// hasTag reports whether the key has a {tag} that determines its hash slot in a Redis
// Cluster.
func hasTag(key string) bool {
	_, rest, ok := strings.Cut(key, "{")
	return ok && strings.IndexByte(rest, '}') > 0
}

// parseMessage reads a message that tell in queue.lua has written.
func parseMessage(s string) (Message, bool) {
	parts := [7]string{6: "0"}
	for i := range parts {
		if i == 6 && s == "" {
			break // Only a message to an agent has the last part: older clients would reject it.
		}
		length, rest, ok := strings.Cut(s, ":")
		n, err := strconv.Atoi(length)
		if !ok || err != nil || n < 0 || n > len(rest) {
			return Message{}, false
		}
		parts[i], s = rest[:n], rest[n:]
	}
	at, err1 := strconv.ParseUint(parts[0], 10, 64)
	token, err2 := strconv.ParseUint(parts[4], 10, 64)
	rival, err3 := strconv.ParseUint(parts[6], 10, 64)
	if err1 != nil || err2 != nil || err3 != nil || s != "" {
		return Message{}, false
	}
	return Message{at, MessageKind(parts[1]), parts[2], parts[3], token, parts[5], rival}, true
}

// Listen implements Listener.
func (r *Redis) Listen(id string, hear func(Message), up func(bool)) (stop func(), ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.target.Deaf || r.closed {
		return nil, false
	}
	ctx, cancel := context.WithCancel(r.ctx)
	r.workers.Add(1)
	go func() {
		defer r.workers.Done()
		r.listen(ctx, "redlock:"+id, hear, up)
	}()
	return cancel, true
}

// listen subscribes, and subscribes again after a break.
func (r *Redis) listen(ctx context.Context, channel string, hear func(Message), up func(bool)) {
	for pause := firstRetry; ctx.Err() == nil; pause = min(2*pause, lastRetry) {
		if r.attend(ctx, channel, hear, up) {
			pause = firstRetry
		}
		rest := time.NewTimer(pause)
		select {
		case <-rest.C:
		case <-ctx.Done():
			rest.Stop()
		}
	}
}

// attend subscribes until the connection breaks, and reports whether it was up. A message
// can be a vote, and the subscription may lead to another server than the requests. So
// nothing is heard before a text that is sent with the requests arrives.
func (r *Redis) attend(ctx context.Context, channel string, hear func(Message), up func(bool)) (heard bool) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	r.mu.Lock()
	stay := r.place.stay
	r.mu.Unlock()
	defer context.AfterFunc(stay, end)()
	var server string
	text, arrived := "echo "+rand.Text(), make(chan struct{})
	_ = r.client.Subscribe(ctx, channel, max(r.timeout, firstRetry), func() {
		if r.peers == nil { // it does not matter which servers vote
			heard = true
			up(true)
			return
		}
		go r.call(ctx, channel, text, arrived, end)
	}, func(said string) {
		m, ok := parseMessage(said)
		switch {
		case ok && heard:
			hear(m)
		case said == text && !heard:
			r.mu.Lock()
			server = r.place.server
			moved := stay.Err() != nil
			r.mu.Unlock()
			if !moved {
				_, err := r.peers.bind(server, r)
				heard = err == nil
			}
			if !heard {
				end()
				return
			}
			close(arrived)
			up(true)
		}
	})
	if heard {
		up(false)
		r.peers.unbind(server, r, false)
	}
	return heard
}

// call sends a text to the channel until it has arrived. If it does not, the subscription
// leads to another server, and ends.
func (r *Redis) call(ctx context.Context, channel, text string, arrived <-chan struct{}, end func()) {
	again := time.NewTicker(firstRetry) // a request can get lost
	defer again.Stop()
	for began := time.Now(); time.Since(began) < max(2*r.timeout, 3*firstRetry); {
		r.Send(Request{Op: Echo, Other: channel, Next: text}, func(Reply) {})
		select {
		case <-again.C:
		case <-arrived:
			return
		case <-ctx.Done():
			return
		}
	}
	end()
}
