package redlock_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// writes and reads are calls for the name x, whatever name the throng has for them.
func writes(l *listener, opts ...redlock.LockOption) func(string) error {
	return func(string) error { return briefly(l.Locker, opts...)("x") }
}

func reads(l *listener, opts ...redlock.LockOption) func(string) error {
	return func(string) error {
		k, err := l.RLock(background, "x", opts...)
		if err == nil {
			time.Sleep(50 * ms)
			err = k.Unlock(background)
		}
		return err
	}
}

// R13: only so many waiters of a Locker look. The others keep their order, also if they came before the
// Locker listened and knew the clocks.
func TestCrowdAtOneName(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 1)
		holder, l, later := f.locker(), f.locker(), f.locker()
		k, _ := holder.Lock(background, "x")
		_, _ = l.TryLock(background, "x")
		f.Node(0).Delay(10 * ms)
		done := throng(t, 300, writes(l, redlock.Fair()))
		time.Sleep(500 * ms)
		other := throng(t, 1, writes(later, redlock.Fair()))
		before := l.asked(node.Enter)
		time.Sleep(4 * heartbeat)
		same(t, "looks", l.asked(node.Enter)-before, 4*128)
		_ = k.Unlock(background)
		same(t, "in order", slices.IsSortedFunc(slices.Concat(done(), other()), time.Time.Compare), true)
	})
}

// Who gives up behind the front says what the front has found.
func TestGivingUpInACrowd(t *testing.T) {
	for name, c := range map[string]struct {
		wait time.Duration
		err  error
	}{"before the first answer": {ms, redlock.ErrHeld}, "held": {200 * ms, redlock.ErrHeld}, "in a quarantine": {7 * time.Second, redlock.ErrNoQuorum}} {
		bubble(t, name, func(t *testing.T) {
			f := newTelling(t, 1)
			l := f.locker()
			_ = briefly(l.Locker, redlock.Fair())("listens")
			_, _ = f.locker().Lock(background, "x")
			var opts []redlock.LockOption
			if c.err == redlock.ErrHeld {
				opts = append(opts, redlock.Fair())
			}
			end := time.Now().Add(c.wait)
			done := throng(t, 200, func(string) error {
				if _, err := l.Lock(background, "x", append(opts, redlock.Wait(time.Until(end)))...); !errors.Is(err, c.err) {
					return err
				}
				return nil
			})
			time.Sleep(300 * ms)
			if err := f.Node(0).RestartEmpty(); err != nil {
				t.Fatal(err)
			}
			done()
			same(t, "a WaitStarted without a reason", slices.ContainsFunc(l.events, func(e redlock.Event) bool {
				return e.Kind == redlock.WaitStarted && e.Err == nil
			}), false)
		})
	}
}

// R15: a writer bars later readers, however many earlier ones its Locker has. With Fair it waits for all of those.
func TestWriterBehindACrowdOfReaders(t *testing.T) {
	for name, opts := range map[string][]redlock.LockOption{"plain": nil, "fair": {redlock.Fair()}} {
		bubble(t, name, func(t *testing.T) {
			f := newTelling(t, 1)
			a, b := f.locker(), f.locker()
			k, _ := b.Lock(background, "x")
			readers := throng(t, 300, reads(a, opts...))
			time.Sleep(200 * ms)
			writer := throng(t, 1, writes(a, redlock.Fair()))
			time.Sleep(200 * ms)
			later := throng(t, 1, reads(b, redlock.Fair()))
			time.Sleep(200 * ms)
			_ = k.Unlock(background)
			read, written := last(readers()), writer()[0]
			same(t, "the writer before the later reader", written.Before(later()[0]), true)
			same(t, "the writer after the earlier readers", opts == nil || read.Before(written), true)
		})
	}
}

// Readers who wait do not draw all later ones into the queues.
func TestReaderBesideWaitingReaders(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		f := newTelling(t, 1)
		l := f.locker()
		k, _ := f.locker().Lock(background, "x")
		waiting := throng(t, 1, reads(l))
		time.Sleep(100 * ms)
		l.each(func(s *spy) { s.post = func(node.Message, func(node.Message)) {} })
		_ = k.Unlock(background)
		looks := l.asked(node.Enter)
		throng(t, 1, reads(l))()
		same(t, "looks", l.asked(node.Enter), looks)
		waiting()
	})
}
