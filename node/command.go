package node

import (
	"slices"
	"time"
)

// word is a key or an argument of a script. A pointer to it stands in the rows of the
// operations, so that all rows write and read it in the same way.
type word struct {
	of func(rules *Rules, req *Request) any
	// read is the reverse of of, for ParseCommand. It is nil if the word says nothing that
	// the others do not say.
	read func(c *Command, req *Request, said any)
}

// several are the keys or arguments of a word that stands for any number of them.
type several []any

var (
	keyLock = &word{
		func(_ *Rules, req *Request) any { return req.words.key },
		func(_ *Command, req *Request, said any) { req.Key = text(said) }}
	keysOfAll   = &word{of: func(_ *Rules, req *Request) any { return req.words.all.keys }} // see readAll
	keyQueue    = &word{of: func(_ *Rules, req *Request) any { return req.queueKey() }}
	keyEpoch    = &word{of: func(*Rules, *Request) any { return EpochKey }}
	keyCounters = &word{of: func(*Rules, *Request) any { return CountersKey }}
	keyIdentity = &word{of: func(*Rules, *Request) any { return IdentityKey }}
	// The epoch and the counters are left out without guard and fencing, so that a Cluster
	// can run the scripts.
	keysGuard = &word{of: func(rules *Rules, _ *Request) any { return given(rules.Guard || rules.Fencing, guardKeys, none) }}

	guardKeys, none any = several{EpochKey, CountersKey}, several{}
)

// An argument is empty if it does not apply.
var (
	argValue = &word{
		func(_ *Rules, req *Request) any { return req.words.value },
		func(_ *Command, req *Request, said any) { req.Value = text(said) }}
	argValuesOfAll = &word{of: func(_ *Rules, req *Request) any { return req.words.all.values }} // see readAll
	argWaiter      = &word{
		func(_ *Rules, req *Request) any { return Waiter(req.Value, req.TTL) },
		func(_ *Command, req *Request, said any) { req.Value, req.TTL, _ = ParseWaiter(text(said)) }}
	argNext = &word{
		func(_ *Rules, req *Request) any { return req.Next },
		func(_ *Command, req *Request, said any) { req.Next = text(said) }}
	argTTL = &word{
		func(_ *Rules, req *Request) any { return req.words.ttl },
		func(_ *Command, req *Request, said any) { req.TTL = duration(said) }}
	argLive = &word{
		func(_ *Rules, req *Request) any { return millis(req.Live) },
		func(_ *Command, req *Request, said any) { req.Live = duration(said) }}
	argQuarantine = &word{
		func(_ *Rules, req *Request) any { return millis(req.Quarantine) },
		func(_ *Command, req *Request, said any) { req.Quarantine = duration(said) }}
	argToken = &word{
		func(_ *Rules, req *Request) any { return req.proposal() },
		func(_ *Command, req *Request, said any) { req.Token = uint64(number(said)) }}
	argRepair = &word{
		func(_ *Rules, req *Request) any { return given(req.Repair, "1", "") },
		func(_ *Command, req *Request, said any) { req.Repair = said != "" }}
	argHeld = &word{
		func(_ *Rules, req *Request) any { return given(req.Held, "1", "") },
		func(_ *Command, req *Request, said any) { req.Held = said != "" }}
	argWake = &word{
		func(_ *Rules, req *Request) any { return given(req.Wake, "1", "") },
		func(_ *Command, req *Request, said any) { req.Wake = said != "" }}
	argStanding = &word{
		func(_ *Rules, req *Request) any { return req.Standing.word() },
		func(_ *Command, req *Request, said any) { req.Standing = Standing(text(said)) }}
	argSuffix = &word{
		func(_ *Rules, req *Request) any { return req.Suffix },
		func(_ *Command, req *Request, said any) { req.Suffix = text(said) }}
	argSlots = &word{
		func(_ *Rules, req *Request) any { return req.Slots },
		func(_ *Command, req *Request, said any) { req.Slots = int(number(said)) }}
	argFirstSlot = &word{
		func(_ *Rules, req *Request) any { return req.FirstSlot },
		func(_ *Command, req *Request, said any) { req.FirstSlot = int(number(said)) }}
	argPlaces         = &word{of: func(_ *Rules, req *Request) any { return placeWords(req.QueueEntries) }} // see readPlaces
	argCounter        = &word{of: func(_ *Rules, req *Request) any { return req.words.counter }}
	argFencingCounter = &word{
		func(rules *Rules, req *Request) any { return given(rules.Fencing, req.words.counter, "") },
		readFencing}
	argCountersOfAll = &word{of: func(rules *Rules, req *Request) any { return given(rules.Fencing, req.words.all.counters, none) }}
	argFencing       = &word{
		func(rules *Rules, _ *Request) any { return given(rules.Fencing, "1", "") },
		readFencing}
	argGuard = &word{
		func(rules *Rules, _ *Request) any { return given(rules.Guard, rules.maxTTL(), "") },
		func(c *Command, _ *Request, said any) { c.Rules.Guard, c.Rules.MaxTTL = said != "", duration(said) }}
	argMaxTTL = &word{
		func(rules *Rules, _ *Request) any { return millis(rules.MaxTTL) },
		func(c *Command, _ *Request, said any) { c.Rules.MaxTTL = duration(said) }}
	argNodes = &word{
		func(rules *Rules, _ *Request) any { return rules.N },
		func(c *Command, _ *Request, said any) { c.Rules.N = int(number(said)) }}
	argLag = &word{
		func(rules *Rules, _ *Request) any { return given(rules.Guard && rules.Lag != 0, millis(rules.Lag), "") },
		func(c *Command, _ *Request, said any) { c.Rules.Lag = duration(said) }}
	argEviction = &word{
		func(rules *Rules, _ *Request) any { return rules.eviction.argument() },
		func(c *Command, _ *Request, said any) { c.Rules.eviction = evictionState(text(said)) }}
	argTime = &word{ // of requests that have no holder
		func(_ *Rules, req *Request) any { return req.Value },
		func(_ *Command, req *Request, said any) { req.Value = text(said) }}
	argLatest = argTime // for a Vouch
	argClock  = argTime // of the client, see settle.lua
	argCursor = argTime // of the keys, for a Survey and a Scan

	// What Request.Other is to an operation.
	argOther = &word{
		func(_ *Rules, req *Request) any { return req.Other },
		func(_ *Command, req *Request, said any) { req.Other = text(said) }}
	argOld      = argOther // the value before that of a Resume, which a Release can put back
	argSurveyed = argOther // when the node was surveyed
	argPattern  = argOther // of lock keys
	argIdentity = argOther // of the data of the node
	argKnown    = argOther // "1" if the node has been part of the fleet
)

func given(yes bool, v, otherwise any) any {
	if yes {
		return v
	}
	return otherwise
}

// queueKey is the key of the queue that a request is about.
func (req *Request) queueKey() string {
	if req.Slots > 0 {
		return QueuePrefix + Family(req.Key)
	}
	return QueueKey(req.Key)
}

// word returns the Standing as an argument. Constants need no allocation for that.
func (s Standing) word() any {
	switch s {
	case Newcomer:
		return string(Newcomer)
	case Trying:
		return string(Trying)
	}
	return string(s)
}

func placeWords(places []QueueEntry) several {
	words := make(several, 0, 3*len(places))
	for _, p := range places {
		words = append(words, p.Waiter, p.Ticket, millis(p.Live))
	}
	return words
}

// maxTTL returns the MaxTTL of the fleet as an argument.
func (rules *Rules) maxTTL() any {
	if rules.maxTTLWord != nil {
		return rules.maxTTLWord
	}
	return millis(rules.MaxTTL)
}

// millis rounds up, so that no key expires earlier than its holder thinks.
func millis(d time.Duration) int64 {
	return int64((d + time.Millisecond - 1) / time.Millisecond)
}

// command makes one command for a run of requests. A run has several requests only if
// their operation is batched.
func (rules *Rules) command(run []*call, bySource bool) []any {
	req := &run[0].req
	op := &operations[req.Op]
	if op.infoSection != "" {
		return []any{"info", op.infoSection}
	}
	words := make([]any, 3, 3+len(op.keys)+len(op.args)+len(run)*(1+len(op.each))+3*len(req.QueueEntries)+3*len(req.All))
	words[0], words[1] = "evalsha", op.word
	if bySource {
		words[0], words[1] = "eval", op.source
	}
	for _, c := range run {
		c.req.prepared()
		words = rules.write(words, op.keys[:1], &c.req)
	}
	words = rules.write(words, op.keys[1:], req)
	words[2] = len(words) - 3
	words = rules.write(words, op.args, req)
	for _, c := range run {
		words = rules.write(words, op.each, &c.req)
	}
	return words
}

func (rules *Rules) write(words []any, list []*word, req *Request) []any {
	for _, w := range list {
		v := w.of(rules, req)
		if more, ok := v.(several); ok {
			words = append(words, more...)
		} else {
			words = append(words, v)
		}
	}
	return words
}

// Prepare computes the words of a request once. Copies of the request for other nodes use
// them too, which saves allocations.
func (req *Request) Prepare() {
	w := &words{key: req.Key, value: req.Value, counter: counterOf(req.Key), token: req.Token, ttl: millis(req.TTL)}
	req.words = w
	if req.Op == AcquireAll {
		n := len(req.All)
		keys, values, counters := make(several, n), make(several, n), make(several, n)
		for i, e := range req.All {
			keys[i], values[i], counters[i] = e.Key, e.Value, counterOf(e.Key)
		}
		slices.SortFunc(counters, func(a, b any) int { return a.(int) - b.(int) })
		w.all = &allWords{keys, values, slices.Compact(counters)} // names may share a counter
	}
}

// words are the parts of a request in the form that go-redis takes.
type words struct {
	key, value, counter, token, ttl any
	all                             *allWords // of an AcquireAll
}

type allWords struct{ keys, values, counters any }

// prepared returns the words of a request. It computes them again if the request has
// changed since Prepare.
func (req *Request) prepared() *words {
	if w := req.words; w == nil || w.key != req.Key || w.value != req.Value || w.ttl != millis(req.TTL) ||
		w.all == nil && req.Op == AcquireAll {
		req.Prepare()
	}
	return req.words
}

// proposal returns the Token. It need not be the one at the time of Prepare.
func (req *Request) proposal() any {
	if w := req.words; w.token == req.Token {
		return w.token
	}
	return req.Token
}
