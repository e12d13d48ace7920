package redlock_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

var lockOrPermit = map[string]way{"lock": locking, "permit": acquiring(1)}

// distance puts all embedded nodes d away.
func (f *fleet) distance(d time.Duration) {
	for _, n := range f.embedded.Nodes() {
		n.Delay(d)
	}
}

// queued counts the places in the queues of x, on all nodes.
func (f *fleet) queued() (places int64) {
	for _, n := range f.embedded.Nodes() {
		places += n.Client().ZCount(background, keyspace.Queue("x"), "0", "+inf").Val()
	}
	return places
}

// However a wait ends, it leaves no place in a queue, no key and no subscription. That is also so if the
// lock or the permit comes free at that moment. The next waiter for a permit is then told of it.
func TestNothingIsLeftOfAWaiter(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	const wait = 500 * ms
	for _, end := range []error{canceled, redlock.ErrClosed, redlock.ErrHeld} {
		for _, before := range []time.Duration{-100 * ms, 0, ms, 3 * ms, 5 * ms, 7 * ms, 9 * ms, 12 * ms} { // the unlock comes so much earlier
			each(t, scripted(3), []string{"lock", "permit"}, func(holder *client, kind string) {
				take, c, opt := lockOrPermit[kind], holder.client(), map[error]redlock.LockOption{redlock.ErrHeld: redlock.Wait(wait)}[end]
				first := c.get(take)
				held := holder.queue(take).after(first) // now it listens
				c.start()
				w, unlocked := c.queue(take, opt), beginAfter(wait-100*ms-before, held.Unlock)
				var next *waiter
				if kind == "permit" {
					next = c.client().ask(take)
				}
				if time.Sleep(wait - c.elapsed()); end == canceled {
					w.cancel()
				} else if end == redlock.ErrClosed {
					c.ok(c.Close())
				}
				err := w.err()
				c.that(errors.Is(err, end) || err == nil && before >= 0, "%v after the unlock: error %v, want %v", before, err, end)
				c.within(0, wait+50*ms)
				_ = w.k.Unlock(background) // if it has come just in time
				c.ok(unlocked())
				if next != nil {
					c.unlock(next.lock())
					c.within(0, wait-before+100*ms)
				}
				c.clean()
				time.Sleep(4 * sec)
				for _, c := range c.clients {
					c.listens(0)
				}
				c.same("channels", c.embedded.Node(0).Client().PubSubChannels(background, "*").Val(), "[]")
			})
		}
	}
}

// A Lock has ended, but could not leave the queue. When it is its turn, its Locker is told once, and gives
// up the place. Then the next waiter is told.
func TestTurnOfOneWhoIsGone(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b, held, waits := a.behind()
		a.unlock(waits.after(held))
		k := a.client().get(locking) // by one who hears nothing
		waits = a.queue(locking)
		for _, n := range a.embedded.Nodes() {
			n.Client().ZAdd(background, keyspace.Queue("x"), redis.Z{Score: 1, Member: protocol.WaiterName(held.Value()[:protocol.LockerIDLength]+"gone", 2*sec)})
		}
		before := b.asked(node.Poll)
		k = waits.after(k)
		a.within(0, 100*ms)
		a.done(k)
		b.same("looks that remove the place", b.asked(node.Poll)-before, 1)
	})
}

// The answers to a look from before a lost round cause no further round.
func TestLookFromBeforeARound(t *testing.T) {
	scripted(3).play(t, func(a *client) {
		b := a.client()
		held, waits := b.get(locking), a.queue(locking)
		var free box
		a.set(posts(free.keep))
		a.set(takes(0, 100*ms))
		b.unlock(held)
		for looks := a.asked(node.Poll); a.asked(node.Poll) == looks; {
			time.Sleep(ms)
		}
		time.Sleep(10 * ms) // the look has reached the nodes, and its answers are on their way
		a.seize(time.Minute)
		rounds := a.asked(node.Acquire)
		free.open()
		time.Sleep(900 * ms)
		waits.still()
		a.same("rounds", a.asked(node.Acquire)-rounds, 1)
	})
}

// publish sends a text to the Locker of a value, from these nodes.
func (f *fleet) publish(to, text string, from ...int) {
	for _, n := range pick(f.embedded.Nodes(), from) {
		n.Client().Publish(background, "redlock:"+to[:protocol.LockerIDLength], text)
	}
}

// message is a text as the scripts make it: time, kind, key, value, token, and the next waiter.
func message(parts ...string) (text string) {
	for _, p := range parts {
		text += fmt.Sprintf("%d:%s", len(p), p)
	}
	return text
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
	scripted(3).run(t, "nobody waits", func(a *client) {
		_, held, waits := a.behind()
		nobody := a.sent(node.Poll)[0].Value + "nobody"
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

// If a node cannot send messages, all nodes are polled.
func TestPollsWhereNotAllCanTell(t *testing.T) {
	scripted(3).play(t, func(f *client) {
		c := f.through(func(i int, n *link) node.Node { return []node.Node{n, struct{ node.Node }{n}, n}[i] }, every(50*ms))
		unlocked := beginAfter(sec, f.client().hold().Unlock)
		k := c.get(fairly)
		c.within(sec, 1100*ms)
		c.listens(0)
		c.same("looks", c.asked(node.Poll), 0)
		c.ok(unlocked())
		c.done(k)
	})
}

// What a waiter for a permit makes of messages that are not as usual. Its slots are deleted without a word.
func TestMessagesAboutSlots(t *testing.T) {
	const family, future = "x:{x}:permit", "9999999999999999"
	type row struct {
		tell   func(c *client, value string)
		served bool
	}
	rows(t, scripted(3), map[string]row{
		"older than its last look": {func(c *client, value string) {
			c.publish(value, message("1", "free", family+":0", value, "0", ""))
		}, false},
		"something is free, but not what": {func(c *client, value string) {
			c.publish(value, message(future, "free", family, value, "0", ""))
		}, true},
		"each node names another slot": {func(c *client, value string) {
			for i := range 3 {
				c.publish(value, message(fmt.Sprint(time.Now().UnixMicro()), "free", keyspace.Slot(family, i), value, "0", ""), i)
			}
		}, true},
		"a hand-over, as by a lock on the name of a slot, is released": {func(c *client, value string) {
			for _, key := range []string{family, family + ":7", "y"} {
				for _, s := range c.servers {
					s.put(key, value, time.Hour)
				}
				c.publish(value, message(future, "granted", key, value, "7", ""))
			}
		}, true}, // The hand-over may have removed its place, so it looks.
	}, func(c *client, r row) {
		holder := c.client()
		for range 3 {
			holder.get(tryAcquiring(3))
		}
		waits, looks := c.queue(acquiring(3)), c.sent(node.Poll)
		for slot := range 3 {
			c.del(keyspace.Slot(family, slot))
		}
		r.tell(c, looks[len(looks)-1].QueueEntries[0].Value())
		time.Sleep(100 * ms)
		c.same("it has made a round", c.asked(node.Acquire) > 0, r.served)
		k := waits.lock()
		c.ok(holder.Close())
		c.done(k)
	})
}
