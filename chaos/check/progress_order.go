package check

import (
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// grantOrder finds the calls for one name that have overtaken a waiter. For each position in calls it stores a summary
// of the earlier and of the later calls, so that a query needs only binary searches.
type grantOrder struct {
	// calls is sorted by the time of the call.
	calls []*call
	// firstReader[i] and firstWriter[i] are the reader and the other call in calls[i:] that were granted first.
	firstReader, firstWriter []*call
	// readersUntil[i] is when the last reader in calls[:i] was served.
	readersUntil []time.Duration
}

func newGrantOrder(calls []*call) grantOrder {
	o := grantOrder{
		calls:        calls,
		firstReader:  firstGrants(calls, true),
		firstWriter:  firstGrants(calls, false),
		readersUntil: make([]time.Duration, len(calls)+1),
	}
	for i, c := range calls {
		o.readersUntil[i+1] = o.readersUntil[i]
		if c.Mode == history.Shared {
			o.readersUntil[i+1] = max(o.readersUntil[i], c.served)
		}
	}
	return o
}

// firstGrants returns, for each index i, the call in calls[i:] that was granted first. It considers either the readers or
// all other calls.
func firstGrants(calls []*call, ofReaders bool) []*call {
	first := make([]*call, len(calls)+1)
	for i := len(calls) - 1; i >= 0; i-- {
		c := calls[i]
		first[i] = first[i+1]
		reads := c.Mode == history.Shared
		if c.Kind == history.Hold && !isDowngraded(c.Record) && reads == ofReaders {
			first[i] = servedFirst(c, first[i])
		}
	}
	return first
}

// servedFirst returns whichever call was served first. Either may be nil.
func servedFirst(a, b *call) *call {
	if a == nil || b != nil && b.served < a.served {
		return b
	}
	return a
}

// after returns the index of the first call that was made after a time.
func (o grantOrder) after(at time.Duration) int {
	return sort.Search(len(o.calls), func(i int) bool { return o.calls[i].Call > at })
}

// overtaker considers the calls that must not overtake a waiter, and returns the call that was granted first, or nil.
// The arguments mode and since give the mode of the waiter and the start of its wait.
//
// Nodes look only at the first waiter when they admit a new call. A reader may therefore join readers that are ahead of
// a writer.
func (o grantOrder) overtaker(mode history.Mode, since time.Duration, b bounds) *call {
	tooLate := since + b.order
	firstLate := o.after(tooLate)
	writer := o.firstWriter[firstLate]
	if mode == history.Shared {
		return writer
	}
	tooLateToJoin := max(tooLate, o.readersUntil[firstLate]+b.grant)
	return servedFirst(writer, o.firstReader[o.after(tooLateToJoin)])
}
