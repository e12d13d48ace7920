package ledger

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

func TestOnlyRequestsThatMaySetAKeyAreTracked(t *testing.T) {
	for name, test := range map[string]struct {
		req             protocol.Request
		wantCount       int
		wantOnlyRequest bool
	}{
		"acquire":    {req: acquireOf("a"), wantCount: 1, wantOnlyRequest: true},
		"multi-lock": {req: multiLockOf("a", "b"), wantCount: 2, wantOnlyRequest: true},
		"repair":     {req: protocol.Extend{Value: "a", Repair: true}.Request(), wantCount: 1},
		"renewal":    {req: protocol.Extend{Value: "a"}.Request(), wantCount: 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := New[call]()
			c := track(l, test.req)
			assertEqual(t, "tracked values", l.AcquireCount(), test.wantCount)
			_, isOnlyRequest := l.CallOf("a")
			assertEqual(t, "is the only request", isOnlyRequest, test.wantOnlyRequest)

			l.Untrack(&c.record, c.req)
			assertEqual(t, "tracked values after Untrack", l.AcquireCount(), 0)
		})
	}
}

func TestSecondCallForAValueLeavesTheFirstTracked(t *testing.T) {
	l := New[call]()
	first := track(l, acquireOf("a"))
	second := track(l, acquireOf("a"))
	l.Untrack(&second.record, second.req)

	tracked, isOnlyRequest := l.CallOf("a")
	assertEqual(t, "tracked call", tracked, first)
	assertEqual(t, "is the only request", isOnlyRequest, false)
}

func TestFirstCopyOfAResentAcquireOutlivesItsCall(t *testing.T) {
	l := New[call]()
	c := track(l, acquireOf("a"))
	expiry := l.Unanswered(&c.record, c.req, true, start)
	assertEqual(t, "expiry", expiry, start.Add(ttl))

	// The second copy is answered, and the call is recycled.
	l.Untrack(&c.record, c.req)
	*c = call{}
	tracked, _ := l.CallOf("a")
	assertEqual(t, "tracked call", tracked, nil)

	l.Answered(releaseOf("a"), deleted, false, start)
	assertEqual(t, "successful release is retried", l.HasPendingRelease("a"), true)
}

func TestOnlyUnansweredAcquiresWithoutAPendingReleaseExpire(t *testing.T) {
	l := New[call]()
	track(l, acquireOf("in flight"))
	trackUnanswered(l, acquireOf("short"))
	trackUnanswered(l, protocol.Acquire{Value: "long", TTL: time.Hour}.Request())
	trackUnanswered(l, acquireOf("released"))
	l.Failed(releaseOf("released"), start)

	assertEqual(t, "first expiry", l.ExpireAcquires(start), start.Add(ttl))
	assertEqual(t, "second expiry", l.ExpireAcquires(start.Add(ttl)), start.Add(time.Hour))
	assertEqual(t, "expired value is tracked", l.Tracks("short"), false)
	assertEqual(t, "third expiry", l.ExpireAcquires(start.Add(time.Hour)), never)
	assertEqual(t, "remaining acquires", l.AcquireCount(), 2)
}
