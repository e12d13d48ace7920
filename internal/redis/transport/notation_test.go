package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// How requests and replies are written: see testdata/README.md.

const lockerA, lockerB = "AAAAAAAAAAA", "BBBBBBBBBBB"

// padding fills a value such as A-1 up to the length of a Stem.
var padding = strings.Repeat("_", protocol.StemLength-len(lockerA+"-1"))

var (
	summand   = regexp.MustCompile(`-?[^+-]+`)
	lockers   = strings.NewReplacer("A-", lockerA+"-", "A~", lockerA+"~", "B-", lockerB+"-", "B~", lockerB+"~", "…", padding)
	lastValue atomic.Uint64

	// opNames are in the order of the Ops.
	opNames = strings.Fields("acquire extend release resume fence inspect force mark settle survey vouch " +
		"enter leave pass acquireall slots leaveslots echo setmaxttl expire scan poll watch admit readpolicy readcount readlong copy " +
		"extendmany readreplication tombstone")
)

// split returns the words of a line. A phrase in quotes is one.
func split(line string) []string {
	quoted := false
	return strings.FieldsFunc(line, func(r rune) bool {
		quoted = quoted != (r == '"')
		return r == ' ' && !quoted
	})
}

func unquote(word string) string { return strings.Trim(word, `"`) }
func newValue() string           { return fmt.Sprint("value", lastValue.Add(1)) }

// expand writes out the names of Lockers, and what begins with a $.
func (s *subject) expand(line string) string {
	return os.Expand(lockers.Replace(line), func(name string) string {
		switch sum, inMillis := strings.CutPrefix(name, "ms:"); {
		case name == "new":
			return newValue()
		case name == "id":
			return s.info("replication", "master_replid")
		case name == "otherid":
			// The scripts compare only as many digits as the epoch has, so a short identity could match by chance.
			return strings.Repeat("a", 40)
		case name == "name":
			return s.Addr()
		case name == "op":
			return opNames[s.i%int(protocol.OpForce+1)]
		case inMillis:
			return fmt.Sprint(s.sum(sum) / 1000)
		}
		return fmt.Sprint(s.sum(name))
	})
}

// sum adds numbers, durations and names. Times are in µs.
func (s *subject) sum(text string) (sum int64) {
	for _, term := range summand.FindAllString(text, -1) {
		term, minus := strings.CutPrefix(term, "-")
		n, ok := map[string]int64{"T": s.began.UnixMicro(), "now": time.Now().UnixMicro(), "i": int64(s.i)}[term]
		if d, err := time.ParseDuration(term); err == nil {
			n = d.Microseconds()
		} else if digits, err := strconv.ParseInt(term, 10, 64); err == nil {
			n = digits
		} else if !ok {
			s.t.Fatalf("%s%q is no number", s.at, term)
		}
		if minus {
			n = -n
		}
		sum += n
	}
	return sum
}

func (s *subject) span(text string) time.Duration {
	return time.Duration(s.sum(text)) * time.Microsecond
}

// set stores the words "name" and "name=value" in the fields of these names. It returns the other words.
func (s *subject) set(words []string, fields map[string]any) (rest []string) {
	for _, word := range words {
		name, value, hasValue := strings.Cut(word, "=")
		field := fields[name]
		if _, flag := field.(*bool); flag == hasValue {
			field = nil
		}
		switch to := field.(type) {
		case *bool:
			*to = true
		case *string:
			*to = value
		case *int:
			*to = int(s.sum(value))
		case *uint64:
			*to = uint64(s.sum(value))
		case *time.Duration:
			*to = s.span(value)
		default:
			rest = append(rest, unquote(word))
		}
	}
	return rest
}

func (s *subject) request(words []string) protocol.Request {
	req := protocol.Request{Op: protocol.Op(slices.Index(opNames, words[0])), TTL: time.Minute, Live: time.Minute}
	switch req.Op {
	case protocol.OpSlots, protocol.OpLeaveSlots:
		req.Slots = 3
	case protocol.OpSurvey:
		req = protocol.Survey{Pattern: "*"}.Request()
	case protocol.OpVouch:
		req = protocol.Vouch{Identity: s.expand("$id"), Floor: 1, Deadline: uint64(s.sum("now+1m"))}.Request()
	case protocol.OpCopyLongLocks:
		req.Next, req.Other = "first", fmt.Sprint(s.sum("now"))
	case protocol.OpSettle:
		now := uint64(s.sum("now"))
		req = protocol.Settle{Floor: 1, SurveyedAt: now, ClientUnixMillis: now / 1000}.Request()
	}
	var decided, more bool
	var kept, removed, longLockStep string
	var longLockTTL time.Duration
	rest := s.set(words[1:], map[string]any{
		"ttl": &req.TTL, "live": &req.Live, "quarantine": &req.Quarantine, "repair": &req.Repair, "held": &req.Held, "check": &req.Held, "force": &req.Held,
		"token": &req.Token, "ticket": &req.Token, "floor": &req.Token, "next": &req.Next, "had": &req.Next,
		"old": &req.Other, "pattern": &req.Other, "identity": &req.Other, "surveyed": &req.Other, "known": &req.Other,
		"clock": &req.Value, "latest": &req.Value, "decided": &decided, "more": &more,
		"copier": &req.Next, "turn": &req.Live, "long": &longLockTTL, "step": &longLockStep,
		"slots": &req.Slots, "from": &req.FirstSlot,
		"standing": (*string)(&req.Standing), "suffix": &req.Suffix, "wake": &req.Wake, "announce": (*string)(&req.Announce), "keep": &kept, "remove": &removed,
	})
	req.QueueEntries = append(s.places(kept, req.TTL, req.Live), s.places(removed, req.TTL, 0)...)
	switch {
	case int(req.Op) >= len(opNames):
		s.t.Fatalf("%sunknown operation %q", s.at, words[0])
	case !slices.Contains([]protocol.Standing{"", protocol.Newcomer, protocol.Trying, protocol.InTurn}, req.Standing):
		s.t.Fatalf("%sunknown standing %q", s.at, req.Standing)
	case slices.ContainsFunc(rest, func(word string) bool { return strings.Contains(word, "=") }):
		s.t.Fatalf("%sunknown option among %q", s.at, rest)
	case len(rest) > 2:
		s.t.Fatalf("%swhat is %q?", s.at, rest[2])
	case req.Op == protocol.OpAcquireAll:
		for key := range strings.SplitSeq(rest[0], ",") {
			req.All = append(req.All, protocol.Entry{Key: key, Value: key + "-" + rest[1]})
		}
	case more:
		req.Value = s.cursor
	case len(rest) > 0:
		req.Key, req.Value = rest[0], strings.Join(rest[1:], "")
	}
	switch req.Op {
	case protocol.OpPoll:
		req.Value = strings.Repeat(req.Value, protocol.LockerIDLength)
	case protocol.OpSettle:
		settle := protocol.SettleOf(&req)
		settle.LongLockTTL, settle.LongLockStep = longLockTTL, protocol.LongLockStep(longLockStep)
		req = settle.Request()
	case protocol.OpCopyLongLocks:
		copyLocks := protocol.CopyLongLocksOf(&req)
		copyLocks.Locks = []protocol.LongLock{{Entry: protocol.Entry{Key: req.Key, Value: req.Value}, Left: req.TTL}}
		req = copyLocks.Request()
	}
	if decided {
		closed := make(chan struct{})
		close(closed)
		req.Decided = closed
	}
	return req
}

// places reads a list such as "A-1@7,A-2@now". A ticket follows the "@".
func (s *subject) places(list string, ttl, live time.Duration) (places []protocol.QueueEntry) {
	for word := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		value, ticket, _ := strings.Cut(word, "@")
		places = append(places, protocol.QueueEntry{Waiter: protocol.WaiterName(value, ttl), Ticket: uint64(s.sum(ticket)), Live: live})
	}
	return places
}

// ranges writes numbers as a list, with "3..6" for three or more in a row.
func ranges(all []int) string {
	var list []string
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n] == all[0]+n {
			n++
		}
		if n < 3 {
			list = append(list, fmt.Sprint(all[0]))
			all = all[1:]
			continue
		}
		list = append(list, fmt.Sprint(all[0], "..", all[n-1]))
		all = all[n:]
	}
	return strings.Join(list, ",")
}

// outcome is what came of a line. An expectation has all of its words, and any of its numbers.
type outcome struct {
	words   []string
	numbers numbers
	err     error
}

type numbers map[string]int64

func (o *outcome) add(is bool, word ...any) {
	if is {
		o.words = append(o.words, fmt.Sprint(word...))
	}
}

// fail adds an error, with a word for the first kind that it matches.
func (o *outcome) fail(err error) {
	o.err = errors.Join(o.err, err)
	for _, kind := range []struct {
		word string
		is   error
	}{
		{"context", context.Canceled}, {"context", context.DeadlineExceeded}, // never right: a caller would take it for its own
		{"timeout", nodeerror.ErrTimeout}, {"withdrawn", nodeerror.ErrWithdrawn}, {"closed", nodeerror.ErrClosed}, {"config", nodeerror.ErrConfig}, {"replica", nodeerror.ErrReplica},
		{"duplicate", nodeerror.ErrDuplicate}, {"new", nodeerror.ErrNoValidEpoch}, {"quarantine", nodeerror.ErrQuarantine}, {"behind", nodeerror.ErrCatchingUp}, {"error", err},
	} {
		if err != nil && errors.Is(err, kind.is) {
			o.add(true, kind.word)
			return
		}
	}
}

func describe(op protocol.Op, r protocol.Reply) outcome {
	o := outcome{words: []string{r.Vote.String()}, numbers: numbers{
		"left": r.Left.Microseconds(), "maxttl": r.MaxTTL.Microseconds(), "token": int64(r.Token), "now": int64(r.Now),
	}}
	o.fail(r.Err)
	o.add(r.Behind != (r.Err == nodeerror.ErrCatchingUp), "Behind=", r.Behind)
	o.add(r.Permanent, "permanent")
	o.add(!r.Sent, "unsent")
	o.add(r.Repeated && r.Vote == quorum.Refused, "repeated")
	o.add(r.Repaired, "repaired")
	o.add(r.First, "first")
	o.add(r.State != "", r.State)
	o.add(r.Identity != "" && op != protocol.OpReadLongLocks, r.Identity)
	o.add(r.Holder != "", "holder=", r.Holder)
	o.add(r.Key != "" && op != protocol.OpSurvey, "key=", r.Key)
	o.add(r.Readers != nil, "readers=", strings.Join(r.Readers, ","))
	o.add(r.Free != nil, "free=", ranges(r.Free))
	var others, handed []string
	for _, p := range r.QueueEntries {
		others = append(others, fmt.Sprint(p.Value(), "@", p.Ticket))
	}
	for _, e := range r.Handed {
		handed = append(handed, e.Key+"="+e.Value)
	}
	o.add(others != nil, "others=", strings.Join(others, ","))
	o.add(handed != nil, "handed=", strings.Join(handed, ","))
	for _, lock := range protocol.LongLockPageOf(&r).Locks {
		o.add(lock.Left > 0, lock.Key, "=", lock.Value)
		o.add(lock.Left == 0, "gone:", lock.Key, "=", lock.Value)
	}
	o.add(protocol.TombstoneOf(&r) == protocol.TombstoneOfForce, "forced")
	o.numbers["long"] = protocol.MarkReplyOf(&r).LongLockTTL.Microseconds()
	return o
}

func (s *subject) matches(got outcome, expected string) bool {
	words := got.words
	for _, word := range split(expected) {
		name, value, _ := strings.Cut(word, "=")
		n, isNumber := got.numbers[name]
		bare, optional := strings.CutSuffix(word, "?")
		switch {
		case word[0] == '"' && strings.Contains(fmt.Sprint(got.err), unquote(word)):
		case isNumber && value != "" && s.within(name, n, value):
		case len(words) > 0 && words[0] == bare:
			words = words[1:]
		case !optional:
			return false
		}
	}
	return len(words) == 0 || expected == ""
}

func (s *subject) within(name string, n int64, bounds string) bool {
	from, to, _ := strings.Cut(bounds, "..")
	least, most := s.sum(from), s.sum(cmp.Or(to, from))
	if name == "left" && least > 0 && !s.simulated { // real time passes, and servers count whole ms
		least, most = max(1, least-s.sum("now-T+2ms")), most+s.sum("2ms")
	}
	return least <= n && n <= most
}

func (s *subject) expect(line string, got outcome, expected string) {
	s.t.Helper()
	if !s.matches(got, expected) {
		maps.DeleteFunc(got.numbers, func(_ string, n int64) bool { return n == 0 })
		s.t.Fatalf("%s%s (i=%d, T=%d)\ngot %v %v, error: %v", s.at, line, s.i, s.sum("T"), got.words, got.numbers, got.err)
	}
}
