package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// publish sends a text to the Locker of a value, from these nodes.
func (f *fleet) publish(to, text string, from ...int) {
	for _, n := range pick(f.embedded.Nodes(), from) {
		n.Client().Publish(background, "redlock:"+to[:node.LockerID], text)
	}
}

// message is a text as the scripts make it: time, kind, key, value, token, and the next waiter.
func message(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprintf("%d:%s", len(p), p)
	}
	return text
}

// A lost message costs no more than a heartbeat and a node timeout, whatever its kind and its receiver.
func TestLostMessages(t *testing.T) {
	losing := func(kind node.MessageKind) strike {
		return posts(func(m node.Message, deliver func()) {
			if m.Kind != kind {
				deliver()
			}
		})
	}
	type row struct {
		take way
		lose strike
		most time.Duration
	}
	const most = heartbeat + nodeTimeout + 50*ms
	rows(t, scripted(3), map[string]row{
		"granted": {locking, losing(node.Granted), most},
		"free":    {locking, losing(node.Free), most},
		"waits":   {locking, losing(node.Waits), most},
		"all":     {locking, deaf, most},
		"permits": {acquiring(1), deaf, heartbeat + 50*ms},
	}, func(a *client, r row) {
		both := []*client{a, a.client()}
		a.set(r.lose)
		both[1].set(r.lose)
		k := both[1].get(r.take)
		for i, at := range steps(6, 170*ms) {
			waits := both[i%2].ask(r.take)
			time.Sleep(150*ms + at)
			k = waits.after(k)
			a.within(0, r.most)
		}
		a.done(k)
	})
}

// Messages may come twice, late, or for a value that nobody waits for.
func TestStrayMessages(t *testing.T) {
	scripted(5).run(t, "twice, and again later", func(a *client) {
		b, held, waits := a.behind()
		var told box
		twice := posts(func(m node.Message, deliver func()) {
			deliver()
			deliver()
			told.keep(m, deliver)
		})
		a.set(twice)
		b.set(twice)
		k, again := waits.after(held), b.queue(locking)
		told.open()
		time.Sleep(2 * heartbeat)
		a.same("nodes", len(a.have(k.Value())), 5)
		k = again.after(k)
		told.open() // about a lock that is over
		time.Sleep(heartbeat)
		a.same("nodes of the next", len(a.have(k.Value())), 5)
		a.done(k)
	})
	scripted(3).run(t, "a grant that comes when it gave up", func(a *client) {
		_, held, waits := a.behind(Wait(300 * ms))
		a.set(hung) // it can neither look nor leave
		a.set(toldLate(400 * ms))
		a.unlock(held)
		a.is(waits.err(), ErrHeld)
		a.set(well)
		time.Sleep(50 * ms)
		a.same("nodes that passed the key on", len(a.have(a.sent(node.Enter)[0].Value)), 3)
		time.Sleep(200 * ms) // it is told
		a.clean()
	})
	scripted(3).run(t, "nobody waits", func(a *client) {
		_, held, waits := a.behind()
		nobody := a.sent(node.Enter)[0].Value[:node.LockerID] + "nobody"
		for _, s := range a.servers {
			s.put("y", nobody, time.Hour)
		}
		for _, text := range []string{
			message("1", "granted", "y", nobody, "7", ""), message("1", "granted", "z", nobody, "7", ""),
			message("1", "free", "y", nobody, "0", ""), message("1", "waits", "y", nobody, "0", "x"),
			message("1", "what?", "y", nobody, "0", ""), message("1", "granted", "x", held.Value(), "x", "x"),
			"", "x", "1:", "-1:x", "9999999999999999999999:x", "3:abc", message("1", "granted", "y"), message("", "", "", "", "", ""),
		} {
			a.publish(nobody, text)
		}
		time.Sleep(50 * ms)
		a.done(waits.after(held)) // y was released too
	})
}

// After an outage the subscriptions come back, and the lock is handed over.
func TestListensAgainAfterARestart(t *testing.T) {
	scripted(3).play(t, func(a *client) {
		_, held, waits := a.behind()
		for _, n := range a.embedded.Nodes() {
			a.ok(n.Restart())
			time.Sleep(2 * ttl) // quarantine, and the holder's next renewals
		}
		a.same("nodes", len(a.have(held.Value())), 3)
		var told box
		a.set(posts(told.keep))
		rounds := a.asked(node.Acquire)
		a.unlock(held)
		time.Sleep(10 * ms)
		a.same("messages", told.open(), 3)
		a.done(waits.lock())
		a.same("rounds", a.asked(node.Acquire), rounds)
	})
}

// The late end of an old subscription does not affect the new one.
func TestListensAgainAfterAPause(t *testing.T) {
	scripted(3).play(t, func(a *client) {
		b, held, waits := a.behind()
		k := waits.after(held)
		b.set(func(w *weather) { w.lag = sec })
		time.Sleep(3*sec + 50*ms) // nobody waits: they do not listen any more
		a.listens(0)
		waits = b.ask(locking)
		time.Sleep(2 * sec)
		b.listens(1)
		rounds := b.asked(node.Acquire)
		time.Sleep(2 * heartbeat)
		again := b.ask(locking)
		time.Sleep(2 * heartbeat)
		b.same("rounds of one who could be told", b.asked(node.Acquire), rounds)
		b.inOrder(k, waits, again)
	})
}

// If a node cannot send messages, all nodes are polled.
func TestPollsWhereNotAllCanTell(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		c := f.through(func(i int, n *link) node.Node { return []node.Node{n, struct{ node.Node }{n}, n}[i] }, every(50*ms))
		unlocked := beginAfter(sec, f.client().hold().Unlock)
		k := c.get(fairly)
		c.within(sec, 1100*ms)
		c.listens(0)
		c.same("looks", c.asked(node.Enter), 0)
		c.ok(unlocked())
		c.done(k)
	})
}
