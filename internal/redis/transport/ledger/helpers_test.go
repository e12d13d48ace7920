package ledger

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

const ttl = 10 * time.Second

var (
	start = time.Unix(1000, 0)
	never time.Time

	deleted  = &protocol.Reply{Vote: quorum.Granted}
	notFound = &protocol.Reply{Vote: quorum.Refused}
)

// call stands in for the transport's record of a request.
type call struct {
	req    *protocol.Request
	record Acquire[call]
}

func acquireOf(value string) protocol.Request {
	return protocol.Acquire{Key: "key", Value: value, TTL: ttl}.Request()
}

func multiLockOf(first, second string) protocol.Request {
	entries := []protocol.Entry{{Key: "key1", Value: first}, {Key: "key2", Value: second}}
	return protocol.AcquireAll{Entries: entries, TTL: ttl}.Request()
}

func releaseOf(value string) Attempt {
	req := protocol.Release{Key: "key", Value: value, RepeatFor: ttl}.Request()
	return Attempt{Req: &req, IsSent: true, IsAwaited: true}
}

// expireOf returns a release that leaves a placeholder until minHold after start.
func expireOf(value string, minHold time.Duration) Attempt {
	req := protocol.Expire{Key: "key", Value: value, PlaceholderTTL: minHold, RepeatFor: ttl}.Request()
	return Attempt{Req: &req, PlaceholderEnd: start.Add(minHold), IsSent: true, IsAwaited: true}
}

func track(l *Ledger[call], req protocol.Request) *call {
	c := &call{req: &req}
	l.Track(&c.record, c.req, c)
	return c
}

// trackUnanswered records a request that timed out at start.
func trackUnanswered(l *Ledger[call], req protocol.Request) {
	c := track(l, req)
	l.Unanswered(&c.record, c.req, false /* willBeResent */, start)
}

func newFullLedger() *Ledger[call] {
	l := New[call]()
	for i := range MaxPending {
		l.Failed(releaseOf(strconv.Itoa(i)), start)
	}
	return l
}

// mustStartOnlyRetry starts the pending releases, of which there must be exactly one.
func mustStartOnlyRetry(t *testing.T, l *Ledger[call], now time.Time) *protocol.Request {
	t.Helper()
	retries := l.StartAll(now)
	require.Equal(t, "number of retries", len(retries), 1)
	return &retries[0]
}

// valuesOf returns the lock values of the requests, separated by spaces.
func valuesOf(requests []protocol.Request) string {
	var values []string
	for _, req := range requests {
		values = append(values, req.Value)
	}
	return strings.Join(values, " ")
}
