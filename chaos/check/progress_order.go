package check

import (
	"slices"
	"sort"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// grantOrder finds the calls for one name that have overtaken a waiter. For each position in calls it stores a summary
// of the earlier and of the later calls, so that a query needs only binary searches.
type grantOrder struct {
	// calls is sorted by the time of the call.
	calls []*call
	// first[k][i] is the call of class k in calls[i:] that was granted first.
	first map[class][]*call
	// readersUntil[i] is when the last reader in calls[:i] was served.
	readersUntil []time.Duration
	// setsUntil[i] is the last time at which a non-blocking call could overtake a waiting set in calls[:i].
	setsUntil []time.Duration
	// crowdUntil[i] is the last time at which calls[:i] may contain so many young sets that a node does not look behind
	// them. A joined set always counts as young, because it gets a new ticket for each wait.
	crowdUntil []time.Duration
}

// class has the properties of a call that decide which waiters it may overtake.
type class struct{ reads, once bool }

var classes = []class{{false, false}, {false, true}, {true, false}, {true, true}}

func newGrantOrder(calls []*call) grantOrder {
	o := grantOrder{
		calls:        calls,
		first:        make(map[class][]*call),
		readersUntil: make([]time.Duration, len(calls)+1),
		setsUntil:    make([]time.Duration, len(calls)+1),
		crowdUntil:   crowdEnds(calls),
	}
	for i, c := range calls {
		o.readersUntil[i+1] = o.readersUntil[i]
		o.setsUntil[i+1] = o.setsUntil[i]
		if c.Mode == history.Shared {
			o.readersUntil[i+1] = max(o.readersUntil[i], c.served)
		}
		if c.Set > 0 && c.waits() {
			o.setsUntil[i+1] = max(o.setsUntil[i], min(c.served, c.Call+tryGrace))
		}
	}
	for _, k := range classes {
		o.first[k] = firstGrants(calls, k)
	}
	return o
}

// crowdEnds computes grantOrder.crowdUntil.
func crowdEnds(calls []*call) []time.Duration {
	ends := make([]time.Duration, len(calls)+1)
	// latest has the latest times until which a set was young, in ascending order.
	var latest [maxSkippedSets]time.Duration
	for i, c := range calls {
		if c.Set > 0 && c.waits() {
			youngUntil := c.served
			if !c.isJoined() {
				youngUntil = min(c.served, c.Call+tryGrace)
			}
			latest[0] = max(latest[0], youngUntil)
			slices.Sort(latest[:])
		}
		ends[i+1] = latest[0]
	}
	return ends
}

// firstGrants returns, for each index i, the call of class k in calls[i:] that was granted first.
func firstGrants(calls []*call, k class) []*call {
	first := make([]*call, len(calls)+1)
	for i := len(calls) - 1; i >= 0; i-- {
		c := calls[i]
		first[i] = first[i+1]
		reads := c.Mode == history.Shared
		if c.Kind == history.Hold && !isDowngraded(c.Record) && k == (class{reads, c.Once}) {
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
func (o grantOrder) overtaker(mode history.Mode, since time.Duration, b bounds) (first *call) {
	for _, k := range classes {
		if k.reads && mode == history.Shared {
			continue
		}
		first = servedFirst(first, o.first[k][o.after(o.mayOvertakeUntil(k, since, b))])
	}
	return first
}

// mayOvertakeUntil returns the latest time at which a call of class k may begin and still overtake a waiter.
//
// A reader may join readers that are ahead of a writer. Nodes skip only a few sets when they admit a non-blocking call, so
// that call may also overtake the waiters behind sets.
func (o grantOrder) mayOvertakeUntil(k class, since time.Duration, b bounds) time.Duration {
	until := since + b.order
	earlier := o.after(until)
	if k.reads {
		until = max(until, o.readersUntil[earlier]+b.grant)
	}
	if k.once {
		// A set is ahead of the waiter only if its ticket is older, so it cannot stay young for longer than the waiter.
		hiddenUntil := min(o.crowdUntil[earlier], since+b.order+tryGrace)
		until = max(until, o.setsUntil[earlier]+b.grant, hiddenUntil+b.grant)
	}
	return until
}
