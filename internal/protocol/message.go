package protocol

import (
	"strconv"
	"strings"
)

// MessageKind identifies the event that a Message reports.
type MessageKind string

const (
	// MessageGranted reports that the key was handed off and now holds Value.
	MessageGranted MessageKind = "granted"
	// MessageFree reports to the first waiter that the key was released. Value is that waiter's
	// value, and Next is its name in the queue.
	MessageFree MessageKind = "free"
	// MessageWaits reports to a lock's holder that somebody waits for the key. Value is the holder's
	// value, and Next names the waiter.
	MessageWaits MessageKind = "waits"
	// MessageIdle reports to a waiting set that an earlier set has kept the lock or permits unused for as long as
	// it may. Value is the waiter's value.
	MessageIdle MessageKind = "idle"
	// MessageLongIdle is MessageIdle after a reservation so long that even a Fair set gives way.
	MessageLongIdle MessageKind = "longidle"
	// MessageOverload forwards [Poll.Overload] to another Locker. Value is a waiter's value, and Next is the notice.
	MessageOverload MessageKind = "overload"
	// MessageForced reports that a Force has deleted the key, which held Value.
	MessageForced MessageKind = "forced"
	// MessageRelay asks a waiter to release Value, which another Locker has given up; see [Relay].
	MessageRelay MessageKind = "relay"
	// MessageLast is what a Locker that closes has a node publish to it, after all messages that matter.
	MessageLast MessageKind = "last"
)

// Message is a notification that a node publishes to a Locker about a key and one of the Locker's lock values.
type Message struct {
	// At is the publication time on the node's clock, in microseconds. The message may arrive much later.
	At uint64
	// Kind is the type of event.
	Kind MessageKind
	// Key is the key of the lock or semaphore slot, and Value is the lock value that the message refers to.
	Key, Value string
	// Token is the fencing token in a MessageGranted. It is 0 in other messages.
	Token uint64
	// Next identifies the first waiter in the queue. It is empty if there are no waiters, and in a MessageGranted for a
	// semaphore slot.
	Next string
	// Rival is the ticket (queue sort key) of the first waiter that belongs to another Locker, or 0 if there is none.
	// It is set only in a MessageGranted.
	Rival uint64
	// FreeSlots is the number of free slots in a MessageIdle or MessageLongIdle. A lock has one slot.
	FreeSlots int
}

// ParseMessage parses a message as the Lua function publish in queue.lua writes it. The text has the
// fields of Message in order, each preceded by its length and a colon. FreeSlots stands in the place of Token.
// ok is false for any other text.
func ParseMessage(text string) (message Message, ok bool) {
	parser := messageParser{rest: text}
	message.At = parser.nextNumber()
	message.Kind = MessageKind(parser.nextField())
	message.Key = parser.nextField()
	message.Value = parser.nextField()
	if message.Kind == MessageIdle || message.Kind == MessageLongIdle {
		message.FreeSlots = int(parser.nextNumber())
	} else {
		message.Token = parser.nextNumber()
	}
	message.Next = parser.nextField()
	// Only a MessageGranted has the last field. A handoff by release b57d51e3 omits it if the entry has no agent.
	if parser.rest != "" {
		message.Rival = parser.nextNumber()
	}
	if parser.failed || parser.rest != "" {
		return Message{}, false
	}
	return message, true
}

// LastMessageText is a message of the kind MessageLast, as a node publishes it. Its numbers are 0, and its other
// fields are empty.
const LastMessageText = "1:0" + "4:" + string(MessageLast) + "0:" + "0:" + "1:0" + "0:"

// messageParser reads the fields of a message one by one.
type messageParser struct {
	// rest is the text that has not been read yet.
	rest string
	// failed is set once any field was malformed.
	failed bool
}

func (p *messageParser) nextField() string {
	digits, rest, found := strings.Cut(p.rest, ":")
	length, err := strconv.Atoi(digits)
	if !found || err != nil || length < 0 || length > len(rest) {
		p.failed = true
		return ""
	}
	p.rest = rest[length:]
	return rest[:length]
}

func (p *messageParser) nextNumber() uint64 {
	number, err := strconv.ParseUint(p.nextField(), 10, 64)
	if err != nil {
		p.failed = true
	}
	return number
}
