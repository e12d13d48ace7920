package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// shortPlan does little more than run the recovery phase.
const shortPlan = "tier nodes\nnodes 1\nclients 2\nnames 1\nttl 600ms\nduration 3s\n"

// leftoverFindings runs shortPlan and returns the text of the findings about leftover keys.
func leftoverFindings(t *testing.T, open subjectOpener) string {
	found := judgeOnNodes(t, 1, Config{Plan: shortPlan}, open, "")
	require.Equal(t, "errors of the suite", strings.Join(found.Errors, "\n"), "")
	var text strings.Builder
	for _, finding := range found.Checks["leftovers"].Findings {
		fmt.Fprintln(&text, finding.Text)
	}
	return text.String()
}

func TestJudgeReportsOnlyKeysThatGrowWithoutBound(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	for name, c := range map[string]struct {
		// onAttempt runs before each acquisition. wantKey is empty if the lock must pass.
		onAttempt, wantKey string
	}{
		"counter with a prefix": {`redis.call('INCR', 'fence:' .. KEYS[1])`, ""},
		"hash of the last call": {`redis.call('HSET', KEYS[1] .. ':meta', 'caller', ARGV[1])`, ""},
		"keys with a TTL":       {`redis.call('SET', KEYS[1] .. ARGV[1], 1, 'EX', 3600)`, ""},
		"trimmed log":           {`redis.call('LPUSH', 'log', 1) redis.call('LTRIM', 'log', 0, 999)`, ""},
		"hash of all calls":     {`redis.call('HSET', 'callers', ARGV[1], 1)`, `"callers on node 1"`},
		"queue of failed calls": {`if redis.call('EXISTS', KEYS[1]) == 1 then redis.call('RPUSH', 'queue', 1) end`, `"queue on node 1"`},
	} {
		t.Run(name, func(t *testing.T) {
			got := leftoverFindings(t, handwrittenWith(func(h *handwritten) { h.acquire = []string{c.onAttempt + " " + setIfFree} }))
			if (got == "") != (c.wantKey == "") || !strings.Contains(got, c.wantKey) {
				t.Errorf("got the findings %q, want the key %q", got, c.wantKey)
			}
		})
	}
}

func TestJudgeBlamesTheBlockingKeyAndNotTheCounter(t *testing.T) {
	got := leftoverFindings(t, handwrittenWith(func(h *handwritten) {
		h.addTokens()
		h.release = nil
	}))
	if !strings.Contains(got, `"chaos/1 on node 1"`) || !strings.Contains(got, "stays blocked") || strings.Contains(got, "fence") {
		t.Errorf("got the findings %q", got)
	}
}

func TestJudgeDoesNotTakeASlowLockForABlockedLock(t *testing.T) {
	got := leftoverFindings(t, func(_ *testing.T, nodes []redis.UniversalClient) Subject {
		lock := newHandwritten(nodes)
		return Subject{Take: func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
			time.Sleep(ttl * 2 / 3)
			return lock.take(ctx, name, ttl)
		}}
	})
	require.Equal(t, "findings", got, "")
}

// A plain SET NX cannot know whether a cancelled request has set the key, and correctly leaves that key to expire.
func TestJudgeAcceptsTheKeyOfACancelledCall(t *testing.T) {
	got := leftoverFindings(t, func(_ *testing.T, nodes []redis.UniversalClient) Subject {
		lock := newHandwritten(nodes)
		return Subject{Take: func(ctx context.Context, name string, ttl time.Duration) (*Taken, error) {
			taken, err := lock.take(context.WithoutCancel(ctx), name, ttl)
			time.Sleep(time.Millisecond) // The reply is on its way.
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return taken, err
		}}
	})
	require.Equal(t, "findings", got, "")
}
