package waiting

import (
	"container/heap"
	"time"
)

// timer is something that the Machine does at a certain time.
type timer struct {
	fire     func()
	at       time.Time
	position int // in timers, counted from 1; 0 while the timer is not set
}

func (t *timer) isSet() bool { return t.position > 0 }

// timers is a heap of the timers that are set, the earliest first.
type timers []*timer

func (ts *timers) set(t *timer, at time.Time) {
	t.at = at
	if t.isSet() {
		heap.Fix(ts, t.position-1)
	} else {
		heap.Push(ts, t)
	}
}

func (ts *timers) stop(t *timer) {
	if t.isSet() {
		heap.Remove(ts, t.position-1)
	}
}

// next returns zero if no timer is set.
func (ts timers) next() time.Time {
	if len(ts) == 0 {
		return time.Time{}
	}
	return ts[0].at
}

func (ts *timers) fireDue(now time.Time) {
	for len(*ts) > 0 && !ts.next().After(now) {
		heap.Pop(ts).(*timer).fire()
	}
}

// The following methods are those of heap.Interface.

func (ts timers) Len() int           { return len(ts) }
func (ts timers) Less(i, j int) bool { return ts[i].at.Before(ts[j].at) }

func (ts timers) Swap(i, j int) {
	ts[i], ts[j] = ts[j], ts[i]
	ts[i].position = i + 1
	ts[j].position = j + 1
}

func (ts *timers) Push(x any) {
	t := x.(*timer)
	*ts = append(*ts, t)
	t.position = len(*ts)
}

func (ts *timers) Pop() any {
	last := len(*ts) - 1
	t := (*ts)[last]
	(*ts)[last] = nil
	*ts = (*ts)[:last]
	t.position = 0
	return t
}
