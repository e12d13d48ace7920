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

// This file parses requests and expectations, and formats replies, in the notation of testdata/README.md.

const lockerA, lockerB = "AAAAAAAAAAA", "BBBBBBBBBBB"

// padding extends a value such as A-1 to protocol.StemLength.
var padding = strings.Repeat("_", protocol.StemLength-len(lockerA+"-1"))

var (
	summand          = regexp.MustCompile(`-?[^+-]+`)
	lockerIDExpander = strings.NewReplacer("A-", lockerA+"-", "A~", lockerA+"~", "B-", lockerB+"-", "B~", lockerB+"~", "…", padding)
	lastValue        atomic.Uint64

	// opNames is indexed by protocol.Op.
	opNames = strings.Fields("acquire acquireall extend extendmany release expire resume fence checkholder inspect force scan " +
		"poll handoff slots relay echo survey vouch setmaxttl mark catchup readlong copy tombstone copyplaceholder " +
		"watch admit readpolicy readcount readreplication checkwrite")
	// basicOpNames are the values of $op.
	basicOpNames = strings.Fields("acquire extend release resume fence inspect force")
)

// splitWords splits a line at spaces. A quoted phrase counts as one word.
func splitWords(line string) []string {
	quoted := false
	return strings.FieldsFunc(line, func(r rune) bool {
		quoted = quoted != (r == '"')
		return r == ' ' && !quoted
	})
}

func unquote(word string) string { return strings.Trim(word, `"`) }
func newValue() string           { return fmt.Sprint("value", lastValue.Add(1)) }

// expand replaces abbreviated Locker IDs and $ variables in a line.
func (f *nodeFixture) expand(line string) string {
	return os.Expand(lockerIDExpander.Replace(line), func(name string) string {
		switch sum, inMillis := strings.CutPrefix(name, "ms:"); {
		case name == "new":
			return newValue()
		case name == "id":
			return f.infoField("replication", "master_replid")
		case name == "otherid":
			// The scripts compare only as many digits as the epoch has, so a short identity could match by chance.
			return strings.Repeat("a", 40)
		case name == "name":
			return f.Addr()
		case name == "op":
			return basicOpNames[f.repetition%len(basicOpNames)]
		case inMillis:
			return fmt.Sprint(f.evalSum(sum) / 1000)
		}
		return fmt.Sprint(f.evalSum(name))
	})
}

// evalSum evaluates a sum of numbers, durations and variables, such as "T+1m-1". Times are in microseconds.
func (f *nodeFixture) evalSum(text string) (sum int64) {
	for _, term := range summand.FindAllString(text, -1) {
		term, minus := strings.CutPrefix(term, "-")
		n, ok := map[string]int64{"T": f.startTime.UnixMicro(), "now": time.Now().UnixMicro(), "i": int64(f.repetition)}[term]
		if d, err := time.ParseDuration(term); err == nil {
			n = d.Microseconds()
		} else if digits, err := strconv.ParseInt(term, 10, 64); err == nil {
			n = digits
		} else if !ok {
			f.t.Fatalf("%s%q is not a number", f.failurePrefix, term)
		}
		if minus {
			n = -n
		}
		sum += n
	}
	return sum
}

func (f *nodeFixture) evalDuration(text string) time.Duration {
	return time.Duration(f.evalSum(text)) * time.Microsecond
}

// parseOptions stores each word of the form "name" or "name=value" through the pointer fields[name]. It returns the
// remaining words.
func (f *nodeFixture) parseOptions(words []string, fields map[string]any) (rest []string) {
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
			*to = int(f.evalSum(value))
		case *uint64:
			*to = uint64(f.evalSum(value))
		case *time.Duration:
			*to = f.evalDuration(value)
		default:
			rest = append(rest, unquote(word))
		}
	}
	return rest
}

// parseRequest builds a request from words such as "acquire", "k", "mine" and "ttl=10s".
func (f *nodeFixture) parseRequest(words []string) protocol.Request {
	op := protocol.Op(slices.Index(opNames, words[0]))
	if int(op) >= len(opNames) {
		f.t.Fatalf("%sunknown operation %q", f.failurePrefix, words[0])
	}
	options := slices.DeleteFunc(slices.Clone(words[1:]), func(word string) bool { return word == "decided" })
	req, isMaintenance := f.parseMaintenanceRequest(op, options)
	if !isMaintenance {
		req = f.parseLockRequest(op, options)
	}
	if slices.Contains(words[1:], "decided") {
		closed := make(chan struct{})
		close(closed)
		req.Decided = closed
	}
	return req
}

// parseArguments is parseOptions for a request. It returns the remaining words, which are a key and a value.
func (f *nodeFixture) parseArguments(words []string, fields map[string]any) (entry protocol.Entry) {
	rest := f.parseOptions(words, fields)
	switch {
	case slices.ContainsFunc(rest, func(word string) bool { return strings.Contains(word, "=") }):
		f.t.Fatalf("%sunknown option among %q", f.failurePrefix, rest)
	case len(rest) > 2:
		f.t.Fatalf("%sunexpected argument %q", f.failurePrefix, rest[2])
	case len(rest) > 0:
		entry = protocol.Entry{Key: rest[0], Value: strings.Join(rest[1:], "")}
	}
	return entry
}

// parseMaintenanceRequest parses the operations whose requests have Parameters.
func (f *nodeFixture) parseMaintenanceRequest(op protocol.Op, words []string) (req protocol.Request, ok bool) {
	lock := protocol.LongLock{Left: time.Minute}
	switch op {
	case protocol.OpSurvey:
		survey := protocol.Survey{Pattern: "*"}
		var more bool
		f.parseArguments(words, map[string]any{"pattern": &survey.Pattern, "more": &more})
		if more {
			survey.Cursor = f.cursor
		}
		return survey.Request(), true
	case protocol.OpVouch:
		vouch := protocol.Vouch{Identity: f.expand("$id"), Floor: 1, Deadline: uint64(f.evalSum("now+1m")), MaxTTL: f.options.MaxTTL}
		f.parseArguments(words, map[string]any{
			"identity": &vouch.Identity, "floor": &vouch.Floor, "latest": &vouch.Deadline, "ttl": &vouch.MaxTTL, "force": &vouch.Force,
		})
		return vouch.Request(), true
	case protocol.OpCatchUp:
		now := uint64(f.evalSum("now"))
		catchUp := protocol.CatchUp{Floor: 1, SurveyedAt: now, ClientUnixMillis: now / 1000}
		var surveyedMaxTTLMillis int
		f.parseArguments(words, map[string]any{
			"floor": &catchUp.Floor, "surveyed": &catchUp.SurveyedAt, "had": &surveyedMaxTTLMillis, "live": &catchUp.Grace,
			"ttl": &catchUp.MaxTTL, "quarantine": &catchUp.MinQuarantine, "clock": &catchUp.ClientUnixMillis,
			"long": &catchUp.LongLockTTL, "step": (*string)(&catchUp.LongLockStep),
		})
		catchUp.SurveyedMaxTTL = time.Duration(surveyedMaxTTLMillis) * time.Millisecond
		return catchUp.Request(), true
	case protocol.OpReadLongLocks:
		var read protocol.ReadLongLocks
		f.parseArguments(words, map[string]any{"placeholders": &read.Placeholders})
		return read.Request(), true
	case protocol.OpCopyLongLocks:
		copyLocks := protocol.CopyLongLocks{Copier: "first", Turn: time.Minute, SurveyedAt: uint64(f.evalSum("now"))}
		lock.Entry = f.parseArguments(words, map[string]any{
			"copier": &copyLocks.Copier, "turn": &copyLocks.Turn, "surveyed": &copyLocks.SurveyedAt, "ttl": &lock.Left,
		})
		copyLocks.Locks = []protocol.LongLock{lock}
		return copyLocks.Request(), true
	case protocol.OpCopyPlaceholders:
		copyPlaceholders := protocol.CopyPlaceholders{Copier: "first", Turn: time.Minute}
		lock.Entry = f.parseArguments(words, map[string]any{
			"copier": &copyPlaceholders.Copier, "turn": &copyPlaceholders.Turn, "ttl": &lock.Left,
		})
		copyPlaceholders.Placeholders = []protocol.LongLock{lock}
		return copyPlaceholders.Request(), true
	}
	return protocol.Request{}, false
}

// parseLockRequest parses all other operations.
func (f *nodeFixture) parseLockRequest(op protocol.Op, words []string) protocol.Request {
	req := protocol.Request{Op: op, TTL: time.Minute, Live: time.Minute}
	if op == protocol.OpSlots {
		req.Slots = 3
	}
	var kept, removed string
	entry := f.parseArguments(words, map[string]any{
		"ttl": &req.TTL, "live": &req.Live, "repair": &req.Repair, "check": &req.Check, "placeholder": &req.Placeholder,
		"token": &req.Token, "next": &req.Next, "old": &req.OldValue, "notice": &req.Overload,
		"slots": &req.Slots, "from": &req.FirstSlot, "standing": (*string)(&req.Standing), "suffix": &req.Suffix,
		"wake": &req.Wake, "announce": (*string)(&req.Announce), "keep": &kept, "remove": &removed,
	})
	if !slices.Contains([]protocol.Standing{"", protocol.Newcomer, protocol.Trying, protocol.InTurn}, req.Standing) {
		f.t.Fatalf("%sunknown standing %q", f.failurePrefix, req.Standing)
	}
	req.QueueEntries = append(f.parseQueueEntries(kept, req.TTL, req.Live), f.parseQueueEntries(removed, req.TTL, 0)...)
	switch op {
	case protocol.OpAcquireAll:
		for key := range strings.SplitSeq(entry.Key, ",") {
			req.All = append(req.All, protocol.Entry{Key: key, Value: key + "-" + entry.Value})
		}
	case protocol.OpForce:
		req = protocol.Force{Key: entry.Key, Values: strings.Split(entry.Value, ",")}.Request()
	case protocol.OpPoll:
		req.Key, req.Value = entry.Key, strings.Repeat(entry.Value, protocol.LockerIDLength)
	default:
		req.Key, req.Value = entry.Key, entry.Value
	}
	return req
}

// parseQueueEntries parses a list such as "A-1@7,A-2@now", in which each entry is value@ticket.
func (f *nodeFixture) parseQueueEntries(list string, ttl, live time.Duration) (entries []protocol.QueueEntry) {
	for word := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		value, ticket, _ := strings.Cut(word, "@")
		entries = append(entries, protocol.QueueEntry{Waiter: protocol.WaiterName(value, ttl), Ticket: uint64(f.evalSum(ticket)), Live: live})
	}
	return entries
}

// formatRanges formats a list of numbers, abbreviating three or more consecutive ones as "3..6".
func formatRanges(all []int) string {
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

// outcome is the result of an action. An expectation must list all of its words in order, and may check any of its
// numbers.
type outcome struct {
	words   []string
	numbers numbers
	err     error
}

type numbers map[string]int64

func (o *outcome) addIf(condition bool, word ...any) {
	if condition {
		o.words = append(o.words, fmt.Sprint(word...))
	}
}

// addError records an error, and adds the word for the first kind of error that it matches.
func (o *outcome) addError(err error) {
	o.err = errors.Join(o.err, err)
	for _, kind := range []struct {
		word   string
		target error
	}{
		// No test expects "context": a caller would mistake such an error for the cancellation of its own context.
		{"context", context.Canceled}, {"context", context.DeadlineExceeded},
		{"timeout", nodeerror.ErrTimeout}, {"withdrawn", nodeerror.ErrWithdrawn}, {"closed", nodeerror.ErrClosed}, {"config", nodeerror.ErrConfig}, {"replica", nodeerror.ErrReplica},
		{"duplicate", nodeerror.ErrDuplicate}, {"new", nodeerror.ErrNoValidEpoch}, {"quarantine", nodeerror.ErrQuarantine}, {"behind", nodeerror.ErrCatchingUp}, {"error", err},
	} {
		if err != nil && errors.Is(err, kind.target) {
			o.addIf(true, kind.word)
			return
		}
	}
}

func outcomeOfReply(op protocol.Op, r protocol.Reply) outcome {
	o := outcome{words: []string{r.Vote.String()}, numbers: numbers{
		"left": r.Left.Microseconds(), "maxttl": r.MaxTTL.Microseconds(), "token": int64(r.Token), "now": int64(r.Now),
	}}
	o.addError(r.Err)
	o.addIf(r.Behind != (r.Err == nodeerror.ErrCatchingUp), "Behind=", r.Behind)
	o.addIf(r.Permanent, "permanent")
	o.addIf(!r.Sent, "unsent")
	o.addIf(r.Repeated && r.Vote == quorum.Refused, "repeated")
	o.addIf(r.Repaired, "repaired")
	o.addIf(r.HasSpareSlots, "spare")
	o.addIf(r.State != "", r.State)
	o.addIf(r.Identity != "" && op != protocol.OpReadLongLocks, r.Identity)
	o.addIf(r.Holder != "", "holder=", r.Holder)
	o.addIf(r.Key != "" && op != protocol.OpSurvey, "key=", r.Key)
	o.addIf(r.Readers != nil, "readers=", strings.Join(r.Readers, ","))
	o.addIf(r.Free != nil, "free=", formatRanges(r.Free))
	var others, handed []string
	for _, p := range r.QueueEntries {
		others = append(others, fmt.Sprint(p.Value(), "@", p.Ticket))
	}
	for _, e := range r.Handed {
		handed = append(handed, e.Key+"="+e.Value)
	}
	o.addIf(others != nil, "others=", strings.Join(others, ","))
	o.addIf(handed != nil, "handed=", strings.Join(handed, ","))
	for _, lock := range protocol.LongLockPageOf(&r).Locks {
		o.addIf(lock.Left > 0, lock.Key, "=", lock.Value)
		o.addIf(lock.Left == 0, "gone:", lock.Key, "=", lock.Value)
	}
	o.addIf(protocol.TombstoneOf(&r) == protocol.TombstoneOfForce, "forced")
	o.numbers["long"] = protocol.EpochStatusOf(&r).LongLockTTL.Microseconds()
	return o
}

// matches reports whether an outcome meets an expectation. The empty expectation accepts every outcome.
func (f *nodeFixture) matches(got outcome, expected string) bool {
	words := got.words
	for _, word := range splitWords(expected) {
		name, value, _ := strings.Cut(word, "=")
		n, isNumber := got.numbers[name]
		bare, optional := strings.CutSuffix(word, "?")
		switch {
		case word[0] == '"' && strings.Contains(fmt.Sprint(got.err), unquote(word)):
		case isNumber && value != "" && f.isWithinBounds(name, n, value):
		case len(words) > 0 && words[0] == bare:
			words = words[1:]
		case !optional:
			return false
		}
	}
	return len(words) == 0 || expected == ""
}

func (f *nodeFixture) isWithinBounds(name string, n int64, bounds string) bool {
	from, to, _ := strings.Cut(bounds, "..")
	lower, upper := f.evalSum(from), f.evalSum(cmp.Or(to, from))
	if name == "left" && lower > 0 && !f.simulated { // Real time passes, and servers round to milliseconds.
		lower, upper = max(1, lower-f.evalSum("now-T+2ms")), upper+f.evalSum("2ms")
	}
	return lower <= n && n <= upper
}

func (f *nodeFixture) requireOutcome(line string, got outcome, expected string) {
	f.t.Helper()
	if !f.matches(got, expected) {
		maps.DeleteFunc(got.numbers, func(_ string, n int64) bool { return n == 0 })
		f.t.Fatalf("%s%s (i=%d, T=%d)\ngot %v %v, error: %v", f.failurePrefix, line, f.repetition, f.evalSum("T"), got.words, got.numbers, got.err)
	}
}
