package protocol

import (
	"strconv"
	"strings"
)

// MessageKind says which event a Message reports.
type MessageKind string

const (
	// MessageGranted reports that the key was handed over and now holds Value.
	MessageGranted MessageKind = "granted"
	// MessageFree reports to the first waiter that the key was released. Value is that waiter's
	// value, and Next is its name in the queue.
	MessageFree MessageKind = "free"
	// MessageWaits reports to the holder of Value that the waiter Next waits for the key.
	MessageWaits MessageKind = "waits"
	// MessageForced reports that a Force has deleted the key, which held Value.
	MessageForced MessageKind = "forced"
)

// Message is what a node publishes to a Locker about a key and one of the Locker's values.
type Message struct {
	// At is the node's time in µs when it published the message, which may arrive much later.
	At uint64
	// Kind says what has happened.
	Kind MessageKind
	// Key is the key of the lock or slot, and Value is the value that the message is about.
	Key, Value string
	// Token is the token that the node gives a grant, and 0 in other messages.
	Token uint64
	// Next is the name of the first waiter in the queue. It is empty if there is none, and in the
	// grant of a permit.
	Next string
	// Rival is the ticket of the first waiter of another Locker, in a grant by a Pass with a Suffix.
	// It is 0 if there is none.
	Rival uint64
}

// ParseMessage reads a text that publish in queue.lua has written: the fields of a Message in their
// order, each preceded by its length and a colon. ok is false for any other text.
func ParseMessage(text string) (message Message, ok bool) {
	parser := messageParser{rest: text}
	message.At = parser.number()
	message.Kind = MessageKind(parser.field())
	message.Key = parser.field()
	message.Value = parser.field()
	message.Token = parser.number()
	message.Next = parser.field()
	// Only a grant by a Pass with a Suffix has the last field, because older clients would reject it.
	if parser.rest != "" {
		message.Rival = parser.number()
	}
	if parser.failed || parser.rest != "" {
		return Message{}, false
	}
	return message, true
}

// messageParser reads the fields of a message one by one.
type messageParser struct {
	// rest is the text that has not been read yet.
	rest string
	// failed is set once any field was malformed.
	failed bool
}

func (p *messageParser) field() string {
	digits, rest, found := strings.Cut(p.rest, ":")
	length, err := strconv.Atoi(digits)
	if !found || err != nil || length < 0 || length > len(rest) {
		p.failed = true
		return ""
	}
	p.rest = rest[length:]
	return rest[:length]
}

func (p *messageParser) number() uint64 {
	number, err := strconv.ParseUint(p.field(), 10, 64)
	if err != nil {
		p.failed = true
	}
	return number
}
