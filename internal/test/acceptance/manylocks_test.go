package acceptance_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// In these tests the distance limits renewals, to 512 for each round trip of 150 ms.
func moveFarAway(n *server) { n.Delay(75 * time.Millisecond) }

// trySets asks for so many sets of 100 names at once. It returns those that were not refused for an overload.
func (t *bed) trySets(l *redlock.Locker, count int) []*multilock.Lock {
	sets := make([]*multilock.Lock, count)
	var calls sync.WaitGroup
	for set := range sets {
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint(set, "/", i))
		}
		calls.Go(func() {
			held, err := multilock.New(l, names...).TryLock(t.ctx())
			if err == nil {
				sets[set] = held
			} else if !errors.Is(err, redlock.ErrOverloaded) {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	return slices.DeleteFunc(sets, func(held *multilock.Lock) bool { return held == nil })
}

func (t *bed) allHeld(sets []*multilock.Lock) {
	t.Helper()
	for _, held := range sets {
		t.ok(held.Reason())
	}
}

func TestSetsDoNotOutrunRenewals(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		const ttl = 4 * time.Second
		l := t.bootstrap(t.lockerOf(t.Clients()[:1], ttl))
		moveFarAway(t.Node(0))
		sets := t.trySets(l, 200)
		time.Sleep(ttl + time.Second)
		t.allHeld(sets)
		if len(sets) < 40 {
			t.Errorf("only %d sets were granted", len(sets))
		}
	})
}

func TestManyLocksAreRepairedBeforeTheNextFailure(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		const ttl = 3 * time.Second
		l := t.bootstrap(t.lockerOf(t.Clients()[:3], ttl))
		sets := t.trySets(l, 25)
		each(t.Nodes(), moveFarAway)
		t.Node(2).Cut()
		time.Sleep(ttl + time.Second)
		t.Node(2).Mend()
		time.Sleep(2 * ttl)
		t.Node(0).Kill()
		time.Sleep(ttl + time.Second)
		t.allHeld(sets)
	})
}

func TestShortLockSurvivesBesideManyLongerOnes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *bed) {
		l := t.bootstrap(t.lockerOf(t.Clients()[:1], 10*time.Second, redlock.WithNodeTimeout(250*time.Millisecond)))
		sets := t.trySets(l, 50)
		short := t.got(l.TryLock(t.ctx(), "short", redlock.TTL(time.Second)))
		moveFarAway(t.Node(0))
		time.Sleep(8 * time.Second)
		t.allHeld(sets)
		t.ok(short.Reason())
	})
}
