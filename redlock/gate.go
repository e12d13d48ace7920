package redlock

import (
	"container/list"
	"sync"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

// gate lets in as many rounds and looks as the nodes answer in time. The others wait here, where
// they cost the nodes nothing and no validity. Releases, renewals and Resume do not come here. (R7)
type gate struct {
	timeout time.Duration // of the nodes

	mu     sync.Mutex
	lines  [lanes]list.List // of *turn, first come, first served
	lane   lane             // that was served last
	out    int              // questions that were let in, and are not decided
	room   float64          // how many that may be
	cut    time.Time        // when room was last halved: older questions say nothing about it
	outage bool             // the last round of a waiter found too few nodes
	rested time.Time        // when the next one may ask again then
}

// lane is why a call comes to the gate. The lanes are served by turns, so a crowd in one does not
// hold up the others.
type lane int

const (
	patient  lane = iota // the first round of a call that may wait, or a look
	prompt               // a call that does not wait, or is in the middle of a round
	retrying             // a later round: after a pause, or in its turn
	lanes
)

// The limits of room. More than a few batches make nothing faster.
const leastRoom, firstRoom, mostRoom = 16, 256, 512

// turn is a place in a line.
type turn struct {
	in    chan struct{} // closed when it is let in
	line  *list.List
	place *list.Element // nil from then on
	pause time.Duration // in an outage: from this retry to the next
}

// admitted is the turn of all who need not wait.
var admitted = func() *turn {
	t := &turn{in: make(chan struct{})}
	close(t.in)
	return t
}()

// join gives a call its turn. It must ask one question with leave as its then, or quit.
func (g *gate) join(lane lane, pause time.Duration) *turn {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.out == 0 && !g.outage {
		g.room = max(g.room, firstRoom) // the last crowd is gone
	}
	if g.out < int(g.room) && !(g.outage && lane == retrying) { // then nobody waits for room
		g.out++
		return admitted
	}
	t := &turn{in: make(chan struct{}), line: &g.lines[lane], pause: pause}
	t.place = t.line.PushBack(t)
	g.admit()
	return t
}

// quit gives up a turn that was not used, whether it has come or not. It may be nil.
func (g *gate) quit(t *turn) {
	if t == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.place != nil {
		t.line.Remove(t.place)
	} else {
		g.out--
		g.admit()
	}
}

// leave is called when a question is decided. The room adapts as the window of TCP does: it doubles
// in a round trip while answers are quick, then grows by one, and halves when they are late.
func (g *gate) leave(q *question) {
	q.mu.Lock()
	failed := q.round.Outcome() == quorum.NoQuorum
	q.mu.Unlock()
	now := q.l.clock.now()
	took := now.Sub(q.t0)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.out < int(g.room)/2 || q.t0.Before(g.cut): // a late answer is not the fault of a crowd
	case failed && took >= g.timeout || took > 2*g.timeout: // a request may wait for the batch before its own
		g.room = max(g.room/2, leastRoom)
		g.cut = now
	case took < g.timeout/2:
		g.room = min(g.room+1, mostRoom)
	default:
		g.room = min(g.room+1/g.room, mostRoom)
	}
	g.out--
	g.admit()
}

// note says whether a waiter has found too few nodes. While that is so, retries come one by one
// with pauses between: thousands of waiters would overload the nodes that are left.
func (g *gate) note(outage bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.outage = outage
	if !outage {
		g.rested = time.Time{}
		g.admit()
	}
}

// laneForTurn is the lane for a waiter whose turn has come. Others wait for its round, so it must not
// queue behind new calls and looks. But in an outage the lane of later rounds hardly moves.
func (g *gate) laneForTurn() lane {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.outage {
		return patient
	}
	return retrying
}

// admit fills the room. g.mu is held.
func (g *gate) admit() {
	for idle := lane(0); idle < lanes && g.out < int(g.room); idle++ {
		g.lane = (g.lane + 1) % lanes
		line := &g.lines[g.lane]
		paced := g.outage && g.lane == retrying
		if line.Len() == 0 || paced && time.Now().Before(g.rested) {
			continue
		}
		t := line.Remove(line.Front()).(*turn)
		t.place = nil
		g.out++
		idle = -1 // The loop ends only after it has found all lanes idle in a row.
		close(t.in)
		if paced {
			g.rested = time.Now().Add(t.pause)
			time.AfterFunc(t.pause, func() {
				g.mu.Lock()
				defer g.mu.Unlock()
				g.admit()
			})
		}
	}
}

// pass waits for the turn of a call. The error is errWaited, ErrClosed or that of ctx.
func (c *call) pass() error {
	g := &c.l.gate
	t := g.join(c.lane, min(c.rest, c.l.heartbeat()))
	c.lane = prompt
	var err error
	if t != admitted {
		err = c.await(t.in, c.over())
	}
	if err == nil {
		err = c.l.ready(c.ctx)
	}
	if err != nil {
		g.quit(t)
	}
	return err
}
