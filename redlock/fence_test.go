package redlock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

// If a majority has the token, it costs nothing. Otherwise the token is written back before the lock is
// returned, which takes another round trip.
func TestWriteBack(t *testing.T) {
	modelled(3).run(t, "agreed", func(c *client) {
		c.same("token", c.get(trying).Token(), c.began.UnixMicro())
		c.took(4 * ms)
		c.same("write-backs", c.count(node.Fence), 0)
	})
	modelled(3, WithoutFencing()).run(t, "without fencing", func(c *client) {
		c.masters[0].outrun(time.Hour)
		c.same("token", c.get(trying).Token(), 0)
		c.took(4 * ms)
	})
	modelled(3).run(t, "written back", func(c *client) {
		token, k := c.masters[0].outrun(time.Hour), c.get(trying)
		c.took(8 * ms)
		c.same("token", k.Token(), token)
		c.until(k, valid)
		time.Sleep(10 * ms)
		for _, m := range c.masters {
			counter, _ := m.tokens()
			c.same("counter", counter, token)
		}
		c.unlock(k)
		c.start()
		c.same("the next token", c.get(trying).Token(), token+1)
		c.took(4 * ms)
		// The proposal for another name is above it too, as far as the clocks of the nodes allow.
		ahead := time.Until(time.UnixMicro(int64(c.must(c.TryLock(background, "y")).Token())))
		c.that(50*sec < ahead && ahead <= time.Minute, "the token of another name is %v ahead", ahead)
	})
	// The write-back to a node is lost. A third node takes it, or has granted that token late.
	each(t, modelled(3), []time.Duration{0, time.Hour}, func(c *client, ahead time.Duration) {
		token := c.masters[0].outrun(time.Hour)
		c.masters[2].outrun(ahead)
		c.set(loses(node.Fence, lostRequest), 1)
		k := c.get(trying)
		c.took(10 * ms)
		counter, _ := c.masters[2].tokens()
		c.same("token and counter", []uint64{k.Token(), counter}, []uint64{token, token})
		c.done(k)
	})
}

// If no majority takes the token, nothing is held and no key is left.
func TestWriteBackWithNodesLost(t *testing.T) {
	rows(t, modelled(5), map[string]func(c *client){
		"the others lose it too": func(c *client) { c.set(loses(node.Fence, lostRequest), 3, 4) },
		"the others refused":     func(c *client) { c.seize(0, 3, 4) },
		"the others are dead":    func(c *client) { c.set(dead, 3, 4) },
	}, func(c *client, strike func(*client)) {
		strike(c)
		c.masters[0].outrun(time.Hour)
		c.set(loses(node.Fence, lostRequest), 1, 2)
		err := c.err(trying)
		c.is(err, ErrNoQuorum, errSilence)
		c.took(6*ms + nodeTimeout)
		c.that(strings.Contains(err.Error(), "fencing token") && !strings.Contains(err.Error(), "validity"), "the reason is another: %v", err)
		c.clean()
	})
	modelled(3).run(t, "deleted meanwhile", func(c *client) {
		c.masters[0].outrun(time.Hour)
		later(5*ms, func() { c.del("x", 1, 2) })
		c.is(c.err(trying), ErrNoQuorum)
		c.clean()
	})
	modelled(3).run(t, "Lock goes on", func(c *client) {
		token := c.masters[0].outrun(time.Hour)
		c.set(loses(node.Fence, lostRequest), 1, 2)
		c.blames(c.err(trying), 1, 2)
		c.setAfter(500*ms, well)
		k := c.get(locking)
		c.that(k.Token() >= token, "token %d, want %d or more", k.Token(), token)
		c.done(k)
	})
}

// R8: after a node timeout the server of a vote may be that of another node, so it is asked again.
func TestWriteBackAfterALongRound(t *testing.T) {
	each(t, modelled(3), []time.Duration{nodeTimeout - 2*ms, nodeTimeout + 2*ms}, func(c *client, trip time.Duration) {
		token := c.masters[0].outrun(time.Hour)
		c.set(func(w *weather) { w.there, w.back, w.timeout = trip/2, trip/2, sec }, 1, 2)
		c.same("token", c.get(trying).Token(), token)
		c.same("the node that has it is asked", c.asked(node.Fence) > 0, trip > nodeTimeout)
	})
}

// Validity counts from the acquire, so a write-back may end too late. The acquire takes 4 of 97 ms.
func TestWriteBackTooLate(t *testing.T) {
	each(t, modelled(3, shortLived...), []time.Duration{93*ms - 1, 93 * ms, 120 * ms}, func(c *client, trip time.Duration) {
		c.masters[0].outrun(time.Hour)
		c.setAfter(ms/2, takes(10*ms, trip-10*ms))
		c.setAfter(20*ms, takes(ms, ms))
		k, err := trying(c, background)
		c.took(4*ms + trip)
		if trip < 93*ms {
			c.until(c.must(k, err), 97*ms)
			c.unlock(k)
		} else {
			c.is(err, ErrNoQuorum)
		}
		time.Sleep(2 * ms) // before the keys expire
		c.empty()
	})
}

// A cancel or a Close ends the write-back, as it ends the acquire.
func TestWriteBackCancelled(t *testing.T) {
	for _, at := range steps(16, ms/2) {
		for _, end := range []error{expired, ErrClosed} {
			rows(t, modelled(3), lockOrTry, func(c *client, take way) {
				c.masters[0].outrun(time.Hour)
				ctx := background
				if end == expired {
					ctx = c.ending(at)
				} else {
					later(at, func() { _ = c.Close() })
				}
				c.is(errOf(take(c, ctx)), end)
				c.took(at)
				c.clean()
			})
		}
	}
}
