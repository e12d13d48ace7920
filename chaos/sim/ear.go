package sim

import (
	"context"
	"os"
	"syscall"
	"time"
)

// ear is a client's subscription to a master.
type ear struct {
	*link
	over  bool   // nobody listens any more
	last  int64  // when the last message comes
	told  uint64 // messages in all
	heard chan said
}

// said is what a subscription has to say: that it is up, a message, or why it ended.
type said struct {
	up   bool
	text string
	err  error
}

func (l *link) Subscribe(ctx context.Context, channel string, silent time.Duration, up func(), hear func(string)) error {
	e := &ear{link: l, heard: make(chan said, 64)}
	l.n.mu.Lock()
	e.connect(channel, int64(silent))
	l.n.mu.Unlock()
	defer func() {
		l.n.mu.Lock()
		defer l.n.mu.Unlock()
		e.over = true
		if l.m.ears[channel] == e && !e.seemsOpen(l.m) {
			delete(l.m.ears, channel)
		}
	}()
	for {
		select {
		case s := <-e.heard:
			switch {
			case s.err != nil:
				return s.err
			case s.up:
				up()
			default:
				hear(s.text)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// seemsOpen reports whether a master cannot learn of the end of the subscription, because nothing from the client
// reaches it. It then takes the client for a listener, and hands locks over to it. Only plans with Leases
// or Features model that, so that saved plans keep their histories.
func (e *ear) seemsOpen(m *master) bool {
	return (e.n.plan.Leases || len(e.n.plan.Features) > 0) && e.cutIn(m)
}

// connect subscribes, or gives up after a while.
func (e *ear) connect(channel string, silent int64) {
	draw := mix(e.n.plan.Seed, e.id, uint64(e.n.now()), 11)
	there, lost := e.weather.there(draw)
	e.at(e.n.now()+there, draw, func() {
		switch now := e.n.now(); {
		case e.over || e.p.dead():
		case lost || e.astray():
			e.say(now+silent, said{err: os.ErrDeadlineExceeded})
		case e.m.downs > 0:
			e.say(now+e.weather.back(draw), said{err: syscall.ECONNREFUSED})
		default:
			e.m.ears[channel] = e
			e.say(now+e.weather.back(draw), said{up: true})
			e.check(silent, false)
		}
	})
}

// check asks now and then whether the master still answers, and gives up when it does not
// for the second time.
func (e *ear) check(every int64, missed bool) {
	e.until(e.n.now()+every, 0, &e.over, func() {
		if missed && e.astray() {
			e.say(e.n.now(), said{err: os.ErrDeadlineExceeded})
			return
		}
		e.check(every, e.astray())
	})
}

// say gets to the client, unless the process is stopped or gone.
func (e *ear) say(at int64, s said) {
	e.at(at, e.told, func() {
		if e.over || e.p.dead() || e.held(func() { e.say(e.n.now(), s) }) {
			return
		}
		if len(e.heard) < cap(e.heard) { // else it is lost, as a message may be
			e.heard <- s
		}
	})
}

// publish is PUBLISH. What is told may get lost, come late, and come twice: it is not TCP's
// but the suite's doing, for a wake-up must never be relied on.
func (m *master) publish(channel, text string) bool {
	e := m.ears[channel]
	if e == nil {
		return false
	}
	if e.over || e.p.dead() {
		return e.seemsOpen(m)
	}
	now := m.n.now()
	e.told++
	draw := mix(m.n.plan.Seed, e.id, uint64(now), e.told, 12)
	if e.cutOut(m) || e.weather.loses(draw) {
		e.ill = true // Without the message about a hand-over, a Locker that is leaving does not release that key.
		return true
	}
	e.last = e.slot(max(now+e.weather.back(draw)+int64(m.slow), e.last+1))
	e.say(e.last, said{text: text})
	if after, again := e.weather.twice(draw); again {
		e.say(e.last+after, said{text: text})
	}
	return true
}
