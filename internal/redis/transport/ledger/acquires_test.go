package ledger

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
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
			require.Equal(t, "tracked values", l.AcquireCount(), test.wantCount)
			_, isOnlyRequest := l.CallOf("a")
			require.Equal(t, "is the only request", isOnlyRequest, test.wantOnlyRequest)

			l.Untrack(&c.record, c.req)
			require.Equal(t, "tracked values after Untrack", l.AcquireCount(), 0)
		})
	}
}

func TestSecondCallForAValueLeavesTheFirstTracked(t *testing.T) {
	l := New[call]()
	first := track(l, acquireOf("a"))
	second := track(l, acquireOf("a"))
	l.Untrack(&second.record, second.req)

	tracked, isOnlyRequest := l.CallOf("a")
	require.Equal(t, "tracked call", tracked, first)
	require.Equal(t, "is the only request", isOnlyRequest, false)
}

// The unanswered first copy may still reach the server and set the key again, so even a successful release is retried.
func TestFirstCopyOfAResentAcquireOutlivesItsCall(t *testing.T) {
	l := New[call]()
	c := track(l, acquireOf("a"))
	expiry := l.Unanswered(&c.record, c.req, true /* willBeResent */, start)
	require.Equal(t, "expiry", expiry, start.Add(ttl))

	// The second copy is answered, and the call is recycled.
	l.Untrack(&c.record, c.req)
	*c = call{}
	tracked, _ := l.CallOf("a")
	require.Equal(t, "tracked call", tracked, nil)

	l.Answered(releaseOf("a"), deleted, false /* isPermanent */, start)
	require.Equal(t, "successful release is retried", l.HasPendingRelease("a"), true)
}

func TestOnlyUnansweredAcquiresWithoutAPendingReleaseExpire(t *testing.T) {
	l := New[call]()
	track(l, acquireOf("in flight"))
	trackUnanswered(l, acquireOf("short"))
	trackUnanswered(l, protocol.Acquire{Value: "long", TTL: time.Hour}.Request())
	trackUnanswered(l, acquireOf("released"))
	l.Failed(releaseOf("released"), start)

	require.Equal(t, "first expiry", l.ExpireAcquires(start), start.Add(ttl))
	require.Equal(t, "second expiry", l.ExpireAcquires(start.Add(ttl)), start.Add(time.Hour))
	require.Equal(t, "expired value is tracked", l.Tracks("short"), false)
	require.Equal(t, "third expiry", l.ExpireAcquires(start.Add(time.Hour)), never)
	require.Equal(t, "remaining acquires", l.AcquireCount(), 2)
}
