package redlocktest

import "strings"

// exchanges pairs the replies of one connection with its commands: Redis
// answers in order. All of it is guarded by wire.mu.
type exchanges struct {
	seq        uint64
	waiting    []*exchange
	subscribed bool // once: from then on an array may be a message
}

// exchange is a command that has not been answered yet.
type exchange struct {
	seq     uint64
	raw     []byte
	name    string
	confirm int  // confirmations to come for a SUBSCRIBE and its kin
	begun   bool // the first of them has come
}

// confirmations are the commands that are answered once for each channel, and
// in RESP3 by messages of the kind that is also pushed.
var confirmations = map[string]bool{
	"SUBSCRIBE": true, "PSUBSCRIBE": true, "SSUBSCRIBE": true,
	"UNSUBSCRIBE": true, "PUNSUBSCRIBE": true, "SUNSUBSCRIBE": true,
}

var messages = map[string]bool{"MESSAGE": true, "PMESSAGE": true, "SMESSAGE": true}

// sent enters a command; nil for an empty one, which is not answered.
func (x *exchanges) sent(frame []byte) *exchange {
	name := strings.ToUpper(firstWord(frame))
	if name == "" {
		return nil
	}
	x.seq++
	e := &exchange{seq: x.seq, raw: frame, name: name}
	if confirmations[name] {
		x.subscribed = true
		e.confirm = max(len(words(frame))-1, 1)
	}
	x.waiting = append(x.waiting, e)
	return e
}

// endsFraming reports whether replies can no longer be paired after e.
func (e *exchange) endsFraming() bool {
	switch e.name {
	case "MONITOR", "SYNC", "PSYNC":
		return true
	case "CLIENT":
		w := words(e.raw)
		return len(w) > 1 && strings.EqualFold(w[1], "REPLY")
	}
	return false
}

// answered finds the command that a reply belongs to, once; nil for what the
// node says of its own accord.
func (x *exchanges) answered(reply []byte) *exchange {
	kind, pushed := x.pushed(reply)
	if len(x.waiting) == 0 {
		return nil
	}
	e := x.waiting[0]
	if pushed && e.name != kind {
		return nil
	}
	if e.confirm--; !pushed || e.confirm == 0 {
		x.waiting = x.waiting[1:]
	}
	if pushed && e.begun {
		return nil
	}
	e.begun = true
	return e
}

func (x *exchanges) pushed(reply []byte) (kind string, yes bool) {
	if reply[0] != '>' && (reply[0] != '*' || !x.subscribed) {
		return "", false
	}
	kind = strings.ToUpper(firstWord(reply))
	return kind, reply[0] == '>' || confirmations[kind] || messages[kind]
}
