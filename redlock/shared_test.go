package redlock_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// R15: readers hold a name together, and each renews itself. They keep writers out, also those of other
// libraries, and a writer keeps them out.
func TestReadersTogether(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b := a.client()
		readers := []*Lock{a.get(tryReading, Meta("one")), a.get(tryReading), b.get(tryReading)}
		time.Sleep(2 * ttl)
		for _, n := range a.embedded.Nodes() {
			a.that(!n.Client().SetNX(background, "x", stranger, ttl).Val(), "somebody who knows nothing of readers gets the key")
		}
		s, err := a.Inspect(background, "x")
		want := slices.Sorted(slices.Values([]string{readers[0].Value(), readers[1].Value(), readers[2].Value()}))
		a.that(err == nil && s.Held && s.Value == "" && slices.Equal(s.Readers, want), "Inspect: %+v, %v", s, err)
		for _, r := range readers {
			b.is(b.err(trying), ErrHeld)
			b.unlock(r)
			b.ended(r, ErrReleased)
		}
		w := b.get(trying)
		a.is(a.err(trying), ErrHeld)
		a.is(a.err(tryReading), ErrHeld)
		a.done(w)
	})
}

// A reader's token lies between those of the writers before and after. Readers that hold the lock together
// agree on theirs without a second round trip.
func TestTokensOfReaders(t *testing.T) {
	scripted(5).play(t, func(a *client) {
		b := a.client()
		w := a.get(trying)
		for range 5 {
			a.unlock(w)
			r1, r2, before := b.get(tryReading), a.get(tryReading), w
			a.that(r2.Token() >= r1.Token(), "readers %d and %d", r1.Token(), r2.Token())
			a.unlock(r1, r2)
			w = b.get(trying)
			a.rises(before, r1, w)
			a.rises(r2, w)
		}
		a.done(w)
		for i := range 3 {
			b.set(takes(time.Duration(10-4*i)*ms, 0), i) // the last node first
		}
		b.get(tryReading)
		time.Sleep(100 * ms) // it is on all nodes
		before := a.count(node.Fence) + b.count(node.Fence)
		for range 10 {
			other := b.ask(reading)
			a.get(reading)
			other.lock()
		}
		a.same("write-backs", a.count(node.Fence)+b.count(node.Fence), before)
	})
}

// A reader that died keeps a writer out for at most its TTL. One with a short TTL does not shorten that of
// another, and one with a long TTL that leaves frees all it had.
func TestReadersEnd(t *testing.T) {
	scripted(5).run(t, "dead", func(c *client) {
		r := c.get(tryReading)
		c.set(hung)
		c.start()
		c.client().get(locking)
		c.within(0, ttl+heartbeat)
		c.ended(r, ErrLost)
	})
	scripted(5).run(t, "of several lengths", func(c *client) {
		long := c.get(tryReading, Lease(8*sec))
		c.detach(c.get(tryReading, Lease(2*sec))) // it is not released either
		time.Sleep(3 * sec)
		c.is(c.err(trying), ErrHeld)
		c.unlock(long)
		c.unlock(c.get(trying))
		long, short := c.get(tryReading, Lease(8*sec)), c.get(tryReading, Lease(2*sec))
		c.unlock(long)
		c.is(c.err(trying), ErrHeld)
		c.ok(short.Err())
		time.Sleep(2100 * ms)
		c.done(c.get(trying))
	})
}

// If a majority has lost a reader's share, its next renewal says so, even if other readers hold the name again.
func TestReaderIsLost(t *testing.T) {
	rows(t, scripted(5), map[string]func(b *client){
		"ForceUnlock": func(b *client) { b.ok(b.ForceUnlock(background, "x")) },
		"an operator who knows nothing of readers": func(b *client) {
			b.del("x")
			b.unlock(b.get(trying))
		},
	}, func(a *client, lose func(*client)) {
		r, b := a.get(tryReading), a.client()
		time.Sleep(20 * ms)
		lose(b)
		other := b.get(tryReading)
		time.Sleep(ttl / 2)
		a.ended(r, ErrLost)
		a.is(r.Unlock(background), ErrLost)
		b.done(other)
	})
}

// A writer that waits keeps new readers out, until it has had its turn, gives up, or has been dead for so
// long that it loses its place. Who is next is woken.
func TestWaitingWriterComesFirst(t *testing.T) {
	rows(t, scripted(5), map[string]func(c, writer *client, r *Lock, writes *waiter){
		"it has its turn": func(c, _ *client, r *Lock, writes *waiter) {
			late := c.ask(reading)
			time.Sleep(3 * heartbeat)
			late.still()
			k := writes.after(r)
			c.within(0, heartbeat/2)
			time.Sleep(heartbeat)
			c.done(late.after(k))
		},
		"it gives up": func(c, _ *client, r *Lock, writes *waiter) {
			late := c.queue(reading)
			late.still()
			c.start()
			writes.cancel()
			c.is(writes.err(), canceled, ErrHeld)
			k := late.lock()
			c.within(0, heartbeat/2)
			c.done(k, r)
		},
		"it is cut off": func(c, writer *client, r *Lock, writes *waiter) {
			writer.set(hung)
			time.Sleep(3*heartbeat + 100*ms)
			c.unlock(c.get(tryReading))
			writer.set(well)
			c.done(writes.after(r))
		},
	}, func(c *client, then func(c, writer *client, r *Lock, writes *waiter)) {
		r, writer := c.client().get(tryReading), c.client()
		writes := writer.queue(locking)
		c.is(c.err(trying), ErrHeld)
		c.is(c.err(tryReading), ErrHeld)
		then(c, writer, r, writes)
	})
}

// Readers that come again and again, each for 150 ms, do not starve a writer.
func TestWriterIsNotStarved(t *testing.T) {
	scripted(3).play(t, func(w *client) {
		ctx, stop := context.WithCancel(background)
		var readers sync.WaitGroup
		lockers := []*client{w.client(), w.client(), w.client()}
		for i, at := range steps(30, 5*ms) {
			readers.Go(func() {
				for time.Sleep(at); ctx.Err() == nil; {
					if k, err := reading(lockers[i%3], ctx); err == nil {
						time.Sleep(150 * ms)
						w.unlock(k)
					}
				}
			})
		}
		for range 5 {
			time.Sleep(300 * ms)
			w.start()
			k := w.get(locking)
			w.within(0, 2*heartbeat)
			time.Sleep(10 * ms)
			w.unlock(k)
		}
		stop()
		readers.Wait()
		w.clean()
	})
}
