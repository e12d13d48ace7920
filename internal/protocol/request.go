package protocol

import (
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
)

// Request is the envelope of one request to one node. Operations share its fields, so build and
// read it through the typed requests. Package node documents which operation uses which field.
type Request struct {
	// Op is the operation that the node is to perform.
	Op Op
	// Key is the whole key of a lock, with its prefix. It is empty in requests about the node itself.
	Key string
	// Value is the random value of the lock's holder. Operations without a holder put a time or a
	// cursor here.
	Value string
	// TTL is the time to live that the key gets. It is rounded up to milliseconds.
	TTL time.Duration
	// Token is a proposed token, the token of a held lock, a token floor or a ticket.
	Token uint64
	// Repair lets an Extend set a missing value again.
	Repair bool
	// Held tells a Leave that the waiter holds the lock, so that the key must stay.
	Held bool
	// Other is the value that a Resume replaces. Operations without a holder put their main text here.
	Other string
	// Next is the waiter or placeholder that gets the key. Echo and Settle put a text here.
	Next string
	// Live is how long a queue entry or a placeholder lasts, or the grace period of a Settle.
	Live time.Duration
	// Quarantine is the shortest quarantine that a Settle accepts.
	Quarantine time.Duration
	// All lists the keys and values of an AcquireAll. No key may appear twice.
	All []Entry
	// Slots is the number of slots of the semaphore that the request is about, and 0 for a lock.
	Slots int
	// FirstSlot is the slot from which a Slots or Poll lists the free slots of a large semaphore.
	FirstSlot int
	// Standing says whether an Acquire or AcquireAll leaves a free key to waiters.
	Standing Standing
	// Suffix is the random text from which a Pass makes the new value.
	Suffix string
	// QueueEntries are the entries that a Poll refreshes or removes.
	QueueEntries []QueueEntry
	// Wake makes a Poll send other waiters a message about what is free for them.
	Wake bool
	// Decided, if set, is closed when the other nodes have decided the outcome. A node that has
	// fallen behind may then reply Unknown without sending the request.
	Decided <-chan struct{}

	// prepared caches the arguments that Prepare has converted. It is nil before that.
	prepared *PreparedArguments
}

// Entry is a key together with the value for it.
type Entry struct{ Key, Value string }

// Standing says whether an acquire leaves a free key to the waiters in its queue (R14). With the
// zero Standing only a reader gives way, and only to a writer that is first in the queue.
type Standing string

const (
	// Newcomer is refused once the first waiter has waited for 50 ms.
	Newcomer Standing = "new"
	// Trying is like Newcomer, but overtakes a waiting set until the set has waited for 2 s.
	Trying Standing = "try"
	// InTurn is the Standing of a waiter whose turn has come. The queue never keeps it out.
	InTurn Standing = "turn"
)

// PreparedArguments holds fields of a Request as interface values, the form that a client library
// takes. Each such conversion allocates, so the copies of a request for all nodes share the result.
type PreparedArguments struct {
	// Key, Value and Token equal the fields of these names when the request was prepared.
	Key, Value, Token any
	// TTLMillis is the TTL of the request in milliseconds.
	TTLMillis any
	// Counter is the number of the token counter for Key.
	Counter any
	// All is nil unless the request is an AcquireAll.
	All *PreparedEntries
}

// PreparedEntries holds the keys, values and counters of an AcquireAll as interface values.
type PreparedEntries struct{ Keys, Values, Counters []any }

// Prepare converts the arguments of a request once, so that its copies for several nodes need not
// allocate. Calling it is optional.
func (req *Request) Prepare() {
	req.prepared = &PreparedArguments{
		Key:       req.Key,
		Value:     req.Value,
		Counter:   keyspace.CounterIndex(req.Key),
		Token:     req.Token,
		TTLMillis: CeilMillis(req.TTL),
	}
	if req.Op == OpAcquireAll {
		req.prepared.All = prepareEntries(req.All)
	}
}

func prepareEntries(entries []Entry) *PreparedEntries {
	all := &PreparedEntries{
		Keys:     make([]any, len(entries)),
		Values:   make([]any, len(entries)),
		Counters: make([]any, len(entries)),
	}
	for i, entry := range entries {
		all.Keys[i] = entry.Key
		all.Values[i] = entry.Value
		all.Counters[i] = keyspace.CounterIndex(entry.Key)
	}
	// Keys may share a counter, and the script must get each counter once.
	slices.SortFunc(all.Counters, func(a, b any) int { return a.(int) - b.(int) })
	all.Counters = slices.Compact(all.Counters)
	return all
}

// EnsurePrepared returns the prepared arguments of a request. It calls Prepare unless the request
// is prepared and has not changed since, so a second call only reads the request.
func EnsurePrepared(req *Request) *PreparedArguments {
	prepared := req.prepared
	upToDate := prepared != nil &&
		prepared.Key == req.Key &&
		prepared.Value == req.Value &&
		prepared.TTLMillis == CeilMillis(req.TTL) &&
		(prepared.All != nil || req.Op != OpAcquireAll)
	if !upToDate {
		req.Prepare()
	}
	return req.prepared
}

// ReusePrepared lets req use the arguments that were prepared for an earlier request with the same
// key, value and TTL, as a release does those of its acquire. If any of the three differs, req is
// prepared again when it is sent. req must not be an AcquireAll.
func ReusePrepared(req, earlier *Request) { req.prepared = earlier.prepared }

// CeilMillis returns a duration in milliseconds. It rounds up, so that no key expires earlier than
// its holder expects.
func CeilMillis(d time.Duration) int64 {
	return int64((d + time.Millisecond - 1) / time.Millisecond)
}
