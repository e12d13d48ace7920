package sim

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"syscall"
	"time"
)

// ear is a client's subscription to a master.
type ear struct {
	l       *link
	channel string
	boot    int  // of the master that it is connected to
	over    bool // nobody listens any more
	checks  int  // in a row that were not answered
	back    int64
	told    uint64 // messages in all
	said    chan said
}

// said is what a subscription has to say: that it is up, a message, or why it ended.
type said struct {
	up   bool
	text string
	err  error
}

// Subscribe implements node.Client.
func (l *link) Subscribe(ctx context.Context, channel string, silent time.Duration, up func(), hear func(string)) error {
	e := &ear{l: l, channel: channel, said: make(chan said, 64)}
	l.w.mu.Lock()
	e.connect(silent)
	l.w.mu.Unlock()
	defer func() {
		l.w.mu.Lock()
		e.end()
		l.w.mu.Unlock()
	}()
	for {
		select {
		case s := <-e.said:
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

// connect subscribes, or gives up after a while.
func (e *ear) connect(silent time.Duration) {
	l := e.l
	now := l.w.now()
	draw := mix(l.w.plan.Seed, l.id, uint64(now), 11)
	there, lost := l.weather.there(draw)
	l.at(now+there, draw, func() {
		now, m := l.w.now(), l.m
		switch {
		case e.over || l.p.dead:
		case lost || e.astray(now):
			e.say(now+int64(silent), said{err: os.ErrDeadlineExceeded})
		case m.downs > 0:
			e.say(now+l.weather.back(draw), said{err: syscall.ECONNREFUSED})
		default:
			e.boot = m.boot
			m.ears[e.channel] = e
			e.say(now+l.weather.back(draw), said{up: true})
			e.check(silent)
		}
	})
}

// astray says whether the master cannot be heard.
func (e *ear) astray(now int64) bool {
	return e.l.m.stopped || e.l.cut(e.l.m, now, true) || e.l.cut(e.l.m, now, false)
}

// check asks now and then whether the master still answers, and gives up when it does not
// for the second time.
func (e *ear) check(silent time.Duration) {
	now := e.l.w.now()
	e.l.w.until(e.l.slot(now+int64(silent)), 0, &e.over, func() {
		if !e.astray(e.l.w.now()) {
			e.checks = 0
		} else if e.checks++; e.checks == 2 {
			e.say(e.l.w.now(), said{err: os.ErrDeadlineExceeded})
			return
		}
		e.check(silent)
	})
}

// say gets to the client, unless the process is stopped or gone.
func (e *ear) say(at int64, s said) {
	p := e.l.p
	e.l.at(at, e.told, func() {
		switch {
		case e.over || p.dead:
		case p.stopped:
			p.later = append(p.later, held{e.l, func() { e.say(e.l.w.now(), s) }})
		case len(e.said) < cap(e.said): // else it is lost, as a message may be
			e.said <- s
		}
	})
}

// end is that of a subscription.
func (e *ear) end() {
	e.over = true
	if e.l.m.ears[e.channel] == e {
		delete(e.l.m.ears, e.channel)
	}
}

// cutOff ends those subscriptions to a master that of selects.
func (m *master) cutOff(of func(*ear) bool) {
	earlier := func(a, b *ear) int { return cmp.Compare(a.l.id, b.l.id) } // the names of Lockers are random
	for _, e := range slices.SortedFunc(maps.Values(m.ears), earlier) {
		if of(e) {
			delete(m.ears, e.channel)
			e.say(e.l.w.now()+e.l.weather.back(uint64(e.l.w.now())), said{err: syscall.ECONNRESET})
		}
	}
}

// publish is PUBLISH. What is told may get lost, come late, and come twice: it is not TCP's
// but the suite's doing, for a wake-up must never be relied on.
func (m *master) publish(channel, text string) bool {
	e := m.ears[channel]
	if e == nil || e.over || e.l.p.dead || e.boot != m.boot {
		return false
	}
	l := e.l
	now := l.w.now()
	e.told++
	draw := mix(m.w.plan.Seed, l.id, uint64(now), e.told, 12)
	if l.cut(m, now, false) || l.weather.loses(draw) {
		return true
	}
	e.back = l.slot(max(now+l.weather.back(draw)+int64(m.slow), e.back+1))
	e.say(e.back, said{text: text})
	if after, again := l.weather.twice(draw); again {
		e.say(e.back+after, said{text: text})
	}
	return true
}
