package transport

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// A server that answers with a passing error has not looked at the key, so the bound on late acquires does not apply.
func TestReleaseThatTheServerPutsOffIsRepeatedWhileTheKeyMayLive(t *testing.T) {
	simulated(t, func(s *subject) {
		release := &call{req: new(protocol.Release{Key: "k", Value: "mine", RepeatFor: time.Hour}.Request())}
		loading := protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errors.New("LOADING")}
		isRepeatedAfter := func(d time.Duration) bool {
			s.locked(func() { s.ledger.Answered(release.asAttempt(), &loading, false, time.Now().Add(d)) })
			return s.HasPendingReleases()
		}
		want(t, "repeated at first", isRepeatedAfter(0), true)
		want(t, "repeated after 59 minutes", isRepeatedAfter(59*time.Minute), true)
		want(t, "repeated after the TTL", isRepeatedAfter(time.Hour), false)
	})
}
