package node

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Command is a call of a script, as a server gets it. ParseCommand reads it.
type Command struct {
	Op Op
	// Rules are those of the client, as far as the script needs them.
	Rules Rules
	// Requests has more than one element only for an operation that takes a batch.
	Requests []Request
}

// ParseCommand reads a command on the wire. It is for proxies, tests and simulations. The
// words may be strings or numbers. ok is false if the command is not a Node's operation.
func ParseCommand(words []any) (c Command, ok bool) {
	if len(words) < 3 {
		return c, false
	}
	how, script, n := text(words[0]), text(words[1]), int(number(words[2]))
	if !strings.EqualFold(how, "evalsha") && !strings.EqualFold(how, "eval") {
		return c, false
	}
	at := slices.IndexFunc(operations[:], func(o operation) bool { return o.infoSection == "" && (o.hash == script || o.source == script) })
	if at < 0 || n < 1 || n > len(words)-3 {
		return c, false
	}
	c.Op = Op(at)
	row, keys, args := &operations[at], words[3:3+n], words[3+n:]
	run := 1
	if row.each != nil {
		run = (len(args) - len(row.args)) / len(row.each)
	}
	fixed := len(row.args)
	if c.Op == Poll {
		fixed-- // A Poll may have no places.
	}
	if run < 1 || run > n || len(args) < fixed {
		return c, false
	}
	c.Requests = make([]Request, run)
	for i := range c.Requests {
		req := &c.Requests[i]
		req.Op = c.Op
		c.read(req, row.keys[:1], keys[i:])
		c.read(req, row.args, args)
		c.read(req, row.each, args[fixed+i*len(row.each):])
	}
	if c.Op == Poll {
		c.Requests[0].QueueEntries = readPlaces(args[fixed:])
	}
	return c, c.Op != AcquireAll || readAll(&c.Requests[0], keys, args)
}

func readPlaces(args []any) (places []QueueEntry) {
	for ; len(args) >= 3; args = args[3:] {
		places = append(places, QueueEntry{Waiter: text(args[0]), Ticket: uint64(number(args[1])), Live: duration(args[2])})
	}
	return places
}

func (c *Command) read(req *Request, list []*word, said []any) {
	for i, w := range list {
		if w.read != nil {
			w.read(c, req, said[i])
		}
	}
}

// readAll reads the words that stand for several keys or values.
func readAll(req *Request, keys, args []any) bool {
	if i := slices.Index(keys, any(EpochKey)); i >= 0 {
		keys = keys[:i]
	}
	values := args[slices.Index(operations[AcquireAll].args, argValuesOfAll):]
	if len(values) < len(keys) {
		return false
	}
	for i, key := range keys {
		req.All = append(req.All, Entry{text(key), text(values[i])})
	}
	return true
}

// ParseReply reads the answer of a server to one request, as its Node does.
func ParseReply(req Request, answer Result, rules Rules) Reply { return req.reply(answer, &rules) }

// Recognise returns the operation of a command on the wire, and the values that it is
// about; a batch has several. ok is false if the command is not about a value.
func Recognise(words []string) (op Op, values []string, ok bool) {
	said := make([]any, len(words))
	for i, w := range words {
		said[i] = w
	}
	c, ok := ParseCommand(said)
	if !ok || c.Op == Survey || c.Op == Scan || c.Op == Vouch || c.Op == Settle || c.Op == admit { // which have no holder
		return c.Op, nil, false
	}
	for _, req := range c.Requests {
		for _, e := range req.All {
			values = append(values, e.Value)
		}
		if req.Value != "" {
			values = append(values, req.Value)
		}
	}
	return c.Op, values, len(values) > 0
}

func text(said any) string {
	s, ok := said.(string)
	if !ok {
		return strconv.FormatInt(number(said), 10)
	}
	return s
}

// number returns 0 for what is no number.
func number(said any) (n int64) {
	switch said := said.(type) {
	case int:
		n = int64(said)
	case int64:
		n = said
	case uint64:
		n = int64(said)
	case string:
		n, _ = strconv.ParseInt(said, 10, 64)
	}
	return n
}

func duration(said any) time.Duration { return time.Duration(number(said)) * time.Millisecond }

func readFencing(c *Command, _ *Request, said any) { c.Rules.Fencing = said != "" }
