package waiting

import "time"

// deviation is something that happens instead of an event that is due.
type deviation struct {
	name  string
	harm  harm
	apply func(*world, *event)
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
	requestEvent: {overtaken, slow, lost, nodeFails, lockerIsCutOff},
	releaseEvent: {overtaken, slow, repeated},
	replyEvent:   {overtaken, slow, lost, callGivesUp},
	messageEvent: {overtaken, slow, late, lost, repeated, callGivesUp},
	workEvent:    {overtaken, slow},
}

var (
	// overtaken lets the other lanes get ahead by more than a round trip.
	overtaken = heldUp("overtaken", reorders, 2500*time.Microsecond)
	// slow takes longer than an agent waits for the other nodes.
	slow = heldUp("slow", delays, 30*time.Millisecond)
	// late takes longer than an agent remembers a departed call.
	late = heldUp("late", loses, 5*heartbeat/2)

	lost = &deviation{name: "lost", harm: loses, apply: func(_ *world, e *event) { e.lose() }}

	repeated = &deviation{name: "arrives now, and again later", harm: delays, apply: func(w *world, e *event) {
		e.do()
		w.after(15*time.Millisecond, e.do)
	}}

	nodeFails = &deviation{name: "the node fails for a while", harm: loses, apply: func(w *world, e *event) {
		for _, l := range w.lockers {
			cutForAWhile(l.links[e.link.node])
		}
		e.do()
	}}

	lockerIsCutOff = &deviation{
		name: "the Locker reaches only the next node for a while",
		harm: cutsOff,
		apply: func(_ *world, e *event) {
			links := e.link.locker.links
			cutForAWhile(links[e.link.node])
			cutForAWhile(links[(e.link.node+2)%nodes])
			e.do()
		},
	}

	callGivesUp = &deviation{
		name: "the first call that waits there gives up",
		harm: reorders,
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

func heldUp(name string, harm harm, d time.Duration) *deviation {
	return &deviation{name: name, harm: harm, apply: func(w *world, e *event) { w.holdUp(e, d) }}
}

func cutForAWhile(k *link) {
	k.cut = true
	k.w.after(3*nodeTimeout, k.mend)
}
