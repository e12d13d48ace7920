package held_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// Close can begin between two members of a multi-lock. Nobody receives the first one, so nobody would unlock it.
func TestCloseRollsBackAHalfGrantedMultiLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The Locker reads the clock before it holds each lock.
		onClockRead := func() {}
		watchClock := settings.WithSuspensions[redlock.Option](func(time.Time) time.Duration {
			onClockRead()
			return 0
		})
		locker, err := redlock.NewClients(fakenode.Clients(new(grantingNode)), watchClock)
		require.NoError(t, err)
		internals := internalsOf(locker)
		closed := make(chan error)
		onClockRead = func() {
			if !internals.Group.Closed() && len(internals.Held.Locks()) == 1 {
				go func() { closed <- locker.Close() }()
				<-internals.Group.Closing
			}
		}
		began := time.Now()
		_, err = multilock.New(locker, "x", "y").TryLock(t.Context(), redlock.MinHold(time.Hour))
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.NoError(t, <-closed)
		require.Equal(t, "duration of Close", time.Since(began), 0)
	})
}
