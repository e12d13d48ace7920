package connect

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// AwaitQuarantine waits if the responsive nodes will form a quorum after their quarantine, and otherwise returns early.
func TestAwaitQuarantineWaitsOnlyIfQuorumIsPossible(t *testing.T) {
	t.Parallel()
	const maxTTL = time.Minute
	for name, c := range map[string]struct {
		pausedNodes int
		wantReady   bool
	}{
		"a minority is down": {pausedNodes: 2, wantReady: true},
		"a majority is down": {pausedNodes: 3, wantReady: false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fleet := redlocktest.New(t, 5, redlocktest.Piped())
				l, err := groups.New(1, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
					return redlock.New(fleet.Clients(), redlock.WithMaxTTL(maxTTL), inGroup)
				})
				require.NoError(t, err)
				defer l.Close()
				_ = l.Ready(t.Context()) // The quarantine begins.
				time.Sleep(time.Second)
				for i, n := range fleet.Nodes() {
					if i < c.pausedNodes {
						n.Pause()
					}
				}

				began := time.Now()
				flags := Flags{Nodes: slices.Repeat(NodeList{"redis://never-dialled"}, 5)}
				require.NoError(t, flags.AwaitQuarantine(t.Context(), l, "", io.Discard))
				waited := time.Since(began)
				err = l.Ready(t.Context())
				if c.wantReady && err != nil {
					t.Errorf("after %v: %v", waited, err)
				}
				if !c.wantReady && waited > maxTTL/2 {
					t.Errorf("waited %v although no quorum is possible", waited)
				}
			})
		})
	}
}

// One node is unresponsive and another has lost its data, so the one-hour lease cannot be copied. The output must
// mention this longer wait.
func TestAwaitQuarantineExplainsTheWaitForLongLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := redlocktest.New(t, 3, redlocktest.Piped())
		l, err := groups.New(1, func(_ int, inGroup redlock.Option) (*redlock.Locker, error) {
			return redlock.New(fleet.Clients(), inGroup)
		})
		require.NoError(t, err)
		defer l.Close()
		_, err = l.For("a").Lock(t.Context(), "a", redlock.Lease(time.Hour))
		require.NoError(t, err)
		time.Sleep(time.Second)
		fleet.Node(2).Pause()
		require.NoError(t, fleet.Node(1).Client().FlushAll(t.Context()).Err())

		var output strings.Builder
		flags := Flags{Nodes: slices.Repeat(NodeList{"redis://never-dialled"}, 3)}
		require.NoError(t, flags.AwaitQuarantine(t.Context(), l, "", &output))
		clitest.AssertMatches(t, output.String(), `waiting about \d+s .* may also have to wait for locks with a TTL above the MaxTTL`, `^redlock: node .* is waiting up to 1h`)
	})
}

// inQuarantineFor is the error of a node that knows the end of its quarantine.
type inQuarantineFor time.Duration

func (q inQuarantineFor) Error() string       { return "in quarantine" }
func (q inQuarantineFor) Left() time.Duration { return time.Duration(q) }

func TestQuarantineLeftCountsTheNodesThatAreDown(t *testing.T) {
	down := &redlock.NodeError{Err: errors.New("refused")}
	soon := &redlock.NodeError{Err: inQuarantineFor(time.Second)}
	late := &redlock.NodeError{Err: inQuarantineFor(time.Minute)}
	if left := QuarantineLeft(errors.Join(soon, down, late, down), 5); left != time.Minute {
		t.Errorf("with two of five nodes down: %v, want a minute", left)
	}
	if left := QuarantineLeft(errors.Join(soon, down, down, down), 5); left != 0 {
		t.Errorf("with three of five nodes down: %v, want 0", left)
	}
}
