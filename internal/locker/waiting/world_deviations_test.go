package waiting

import "time"

// deviation is a fault that is injected when an event is due, such as a delay or a lost message.
type deviation struct {
	name     string
	severity severity
	apply    func(*world, *event)
}

// eventKind says what may happen instead of an event.
type eventKind int

const (
	exactEvent eventKind = iota // The event is a timer, or has deviated already.
	requestEvent
	releaseEvent
	replyEvent
	messageEvent
	workEvent // A goroutine gets to run.
)

var deviationsOf = [...][]*deviation{
	requestEvent: {overtaken, slow, lost, nodeFails, lockerIsPartitioned},
	releaseEvent: {overtaken, slow, repeated},
	replyEvent:   {overtaken, slow, lost, callGivesUp},
	messageEvent: {overtaken, slow, late, lost, repeated, callGivesUp},
	workEvent:    {overtaken, slow},
}

var (
	// overtaken lets the other lanes get ahead by more than a round trip.
	overtaken = delayedBy("overtaken", severityReorder, 2500*time.Microsecond)
	// slow takes longer than an agent waits for the other nodes.
	slow = delayedBy("slow", severityDelay, 30*time.Millisecond)
	// late takes longer than an agent remembers a departed call.
	late = delayedBy("late", severityLoss, 5*heartbeat/2)

	lost = &deviation{name: "lost", severity: severityLoss, apply: func(_ *world, e *event) { e.lose() }}

	repeated = &deviation{name: "arrives now, and again later", severity: severityDelay, apply: func(w *world, e *event) {
		e.do()
		w.after(15*time.Millisecond, e.do)
	}}

	nodeFails = &deviation{name: "the node fails for a while", severity: severityLoss, apply: func(w *world, e *event) {
		for _, l := range w.lockers {
			partitionTemporarily(l.links[e.link.node])
		}
		e.do()
	}}

	lockerIsPartitioned = &deviation{
		name:     "the Locker reaches only the next node for a while",
		severity: severityPartition,
		apply: func(_ *world, e *event) {
			links := e.link.locker.links
			partitionTemporarily(links[e.link.node])
			partitionTemporarily(links[(e.link.node+2)%nodes])
			e.do()
		},
	}

	callGivesUp = &deviation{
		name:     "the first call that waits there gives up",
		severity: severityReorder,
		apply: func(w *world, e *event) {
			for _, c := range w.callers {
				if c.locker == e.link.locker && c.waits() {
					c.giveUp()
					break
				}
			}
			e.do()
		},
	}
)

func delayedBy(name string, level severity, d time.Duration) *deviation {
	return &deviation{name: name, severity: level, apply: func(w *world, e *event) { w.postpone(e, d) }}
}

func partitionTemporarily(conn *link) {
	conn.partitioned = true
	conn.w.after(3*nodeTimeout, conn.heal)
}
