package redlock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// A bare majority has handed the key over, and the waiter has counted that. Before it makes the
// lock, one of these nodes answers a look: it has lost the key. Token and validity stay.
func TestLookAfterTheGrantsWereCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := instantLocker(t)
		lc, err := l.cfg.lockConfig("x", nil)
		if err != nil {
			t.Fatal(err)
		}
		c := l.newClaim(node.Request{Op: node.Enter, Key: "x", Value: "waiter", TTL: lc.ttl}, new(sync.Mutex))
		c.notices = newNotices(c)
		notYours := func(i int, at uint64) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.notices.hearLook(i, l.clock.now(), node.Reply{Vote: quorum.Refused, Holder: "other", Now: at})
		}
		until := time.Now().Add(lc.ttl - l.drift(lc.ttl))
		for i, token := range []uint64{9, 7} {
			notYours(i, 100)
			c.notices.hear(i, node.Message{Kind: node.Granted, Key: "x", At: 200, Token: token})
		}
		time.Sleep(time.Second)
		if !c.notices.read().handed {
			t.Fatal("two grants of three are no hand-over")
		}
		notYours(0, 300)
		if n := c.seats.Count(); n != 2 {
			t.Fatalf("%d of 2 grants are left: adopt would panic", n)
		}
		w := waiter{call: l.newCall(t.Context(), lc, "x"), place: c}
		if handed, err := w.adopt(); !handed || err != nil {
			t.Fatalf("handed %t, error %v", handed, err)
		}
		if k := w.wants[0].lock; k.Token() != 9 || !k.Until().Equal(until) {
			t.Errorf("token %d until %v, want 9 until %v", k.Token(), k.Until(), until)
		}
	})
}
