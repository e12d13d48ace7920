package ledger

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

var serverError = &protocol.Reply{Vote: quorum.Unknown, Err: errors.New("server error")}

func TestOutcomeOfAnAnsweredRelease(t *testing.T) {
	firstRetry := start.Add(minReleaseRetryDelay)
	unansweredAcquire := func(l *Ledger[call]) { trackUnanswered(l, acquireOf("a")) }
	unansweredRelease := func(l *Ledger[call]) { l.Failed(releaseOf("a"), start) }
	unsentRelease := func(l *Ledger[call]) { l.Failed(Attempt{Req: releaseOf("a").Req}, start) }
	type history []func(*Ledger[call])

	for name, test := range map[string]struct {
		before      history
		reply       *protocol.Reply
		isPermanent bool
		timedOut    bool
		want        Outcome
	}{
		"deleted": {
			reply: deleted,
			want:  Outcome{Vote: quorum.Granted, MayHaveDeleted: true},
		},
		"deleted after the sender timed out": {
			reply:    deleted,
			timedOut: true,
			want:     Outcome{Vote: quorum.Granted, MayHaveDeleted: true, IsLate: true},
		},
		"deleted after an unanswered acquire": {
			before: history{unansweredAcquire},
			reply:  deleted,
			want:   Outcome{Vote: quorum.Granted, MayHaveDeleted: true},
		},
		"deleted after two unanswered acquires": {
			before: history{unansweredAcquire, unansweredAcquire},
			reply:  deleted,
			want:   Outcome{Vote: quorum.Granted, MayHaveDeleted: true, RetryAt: firstRetry},
		},
		"not found": {
			reply: notFound,
			want:  Outcome{Vote: quorum.Refused},
		},
		"not found after an unanswered acquire": {
			before: history{unansweredAcquire},
			reply:  notFound,
			want:   Outcome{Vote: quorum.Refused, RetryAt: firstRetry},
		},
		"not found after an unsent release": {
			before: history{unsentRelease},
			reply:  notFound,
			want:   Outcome{Vote: quorum.Refused, MayHaveDeleted: true, IsLate: true},
		},
		"not found after an unanswered and an unsent release": {
			before: history{unansweredRelease, unsentRelease},
			reply:  notFound,
			want:   Outcome{Vote: quorum.Granted, MayHaveDeleted: true, IsLate: true},
		},
		"temporary error": {
			reply: serverError,
			want:  Outcome{Vote: quorum.Unknown, RetryAt: firstRetry},
		},
		"temporary error while a later acquire is in flight": {
			before: history{func(l *Ledger[call]) { track(l, acquireOf("a")) }},
			reply:  serverError,
			want:   Outcome{Vote: quorum.Unknown, RetryAt: firstRetry},
		},
		"permanent error": {
			before:      history{unansweredAcquire, unansweredRelease},
			reply:       serverError,
			isPermanent: true,
			want:        Outcome{Vote: quorum.Unknown, Abandoned: serverError.Err},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := New[call]()
			for _, event := range test.before {
				event(l)
			}
			attempt := releaseOf("a")
			attempt.IsAwaited = !test.timedOut
			require.Equal(t, "outcome", l.Answered(attempt, test.reply, test.isPermanent, start), test.want)
			require.Equal(t, "value is still tracked", l.Tracks("a"), !test.want.RetryAt.IsZero())
		})
	}
}

// A release that finds no key is retried while its unanswered acquire may still arrive: for the TTL, but at most 15
// minutes. After an error the key may exist, so retries last for a whole TTL from the release.
func TestRetriesOfAnAnsweredReleaseEnd(t *testing.T) {
	// The lock may have been renewed between its unanswered acquire and its release.
	const heldFor = 30 * time.Second
	for name, test := range map[string]struct {
		reply        *protocol.Reply
		ttl, wantEnd time.Duration
	}{
		"short lock not found":    {reply: notFound, ttl: time.Minute, wantEnd: time.Minute},
		"long lock not found":     {reply: notFound, ttl: time.Hour, wantEnd: 15 * time.Minute},
		"long lock with an error": {reply: serverError, ttl: time.Hour, wantEnd: heldFor + time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			l := New[call]()
			trackUnanswered(l, protocol.Acquire{Value: "a", TTL: test.ttl}.Request())
			attempt := releaseOf("a")
			attempt.Req.TTL = test.ttl
			end := start.Add(test.wantEnd)

			l.Answered(attempt, test.reply, false /* isPermanent */, start.Add(heldFor))
			l.Answered(attempt, test.reply, false /* isPermanent */, end.Add(-time.Nanosecond))
			require.Equal(t, "pending just before the end", l.HasPendingRelease("a"), true)
			l.Answered(attempt, test.reply, false /* isPermanent */, end)
			require.Equal(t, "tracked at the end", l.Tracks("a"), false)
		})
	}
}

func TestFailedReleaseBacksOffAndOutlastsItsTTL(t *testing.T) {
	l := New[call]()
	now := start
	for _, want := range []int64{250, 500, 1000, 2000, 2000} {
		outcome := l.Failed(releaseOf("a"), now)
		require.Equal(t, "delay in milliseconds", outcome.RetryAt.Sub(now).Milliseconds(), want)
		now = now.Add(ttl)
	}
}

func TestFullLedgerAcceptsOnlyReleasesOfLongLocks(t *testing.T) {
	l := newFullLedger()
	trackUnanswered(l, multiLockOf("a", "b"))
	require.Equal(t, "failed release", l.Failed(releaseOf("a"), start).Abandoned, ErrFull)
	require.Equal(t, "answered release", l.Answered(releaseOf("b"), notFound, false /* isPermanent */, start).Abandoned, ErrFull)
	require.Equal(t, "remaining acquires", l.AcquireCount(), 0)

	long := releaseOf("long")
	long.Req.TTL = time.Minute + time.Second
	require.Equal(t, "release of a long lock", l.Failed(long, start).Abandoned, nil)
	require.Equal(t, "pending releases", l.ReleaseCount(), MaxPending+1)
}

// A replica that has missed the replacement still has the value, so the release must be remembered for a failover.
func TestReplacedValueCountsAsDeleted(t *testing.T) {
	attempt := releaseOf("a")
	attempt.Req.HasReplacedValue = true
	outcome := New[call]().Answered(attempt, notFound, false /* isPermanent */, start)
	require.Equal(t, "outcome", outcome, Outcome{Vote: quorum.Refused, MayHaveDeleted: true})
}
