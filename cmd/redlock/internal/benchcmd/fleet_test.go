package benchcmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// commandFor returns the flags for a run on test nodes.
func commandFor(nodes *redlocktest.Fleet) *Command {
	c := &Command{}
	c.Nodes = nodes.URLs()
	c.TTL = clitest.SlowTTL
	c.NodeTimeout = clitest.SlowTimeout
	return c
}

func TestPrivateFleetsAreIsolatedAndTheirTokensFollowTheClock(t *testing.T) {
	c := commandFor(redlocktest.New(t, 3))
	// The first run still holds the lock when the second run acquires the same name.
	for range 2 {
		r := newRunner(c, io.Discard)
		defer r.cleanUp()
		fleet := r.newFleet("all", c.Fleets()...)
		require.NoError(t, fleet.open(1))
		require.NoError(t, fleet.activate(t.Context()))
		lock, err := fleet.lockers[0].For(contendedLockName).TryLock(t.Context(), contendedLockName)
		require.NoError(t, err)
		if lead := time.Until(time.UnixMicro(int64(lock.Token()))); lead > time.Second {
			t.Errorf("the token is %v ahead of the clock", lead)
		}
	}
}

func TestCleanupNamesANodeThatFailedDuringTheRun(t *testing.T) {
	nodes := redlocktest.New(t, 1)
	var stderr strings.Builder
	r := newRunner(commandFor(nodes), &stderr)
	r.report.Nodes = r.checkNodes(t.Context(), r.flags.AllNodes())
	nodes.Node(0).Kill()
	r.cleanUp()
	clitest.AssertMatches(t, stderr.String(), `cannot clean up node `+nodes.Node(0).Addr()+`: .* match \*redlock:bench:`+r.id+`\*`)
}
