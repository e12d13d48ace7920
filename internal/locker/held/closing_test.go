package held_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// clockWatchingNode calls onClockRead whenever its Locker reads the clock, as it does before it holds each lock.
type clockWatchingNode struct {
	grantingNode
	onClockRead func()
}

func (n *clockWatchingNode) Suspended() bootclock.Asleep {
	if n.onClockRead != nil {
		n.onClockRead()
	}
	return 0
}

// Close can begin between two members of a multi-lock. Nobody receives the first one, so nobody would unlock it.
func TestCloseRollsBackAHalfGrantedMultiLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		only := new(clockWatchingNode)
		locker, err := redlock.NewNodes([]node.Node{only})
		require.NoError(t, err)
		internals := internalsOf(locker)
		closed := make(chan error)
		only.onClockRead = func() {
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
