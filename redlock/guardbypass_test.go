package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// A refused client with the restart guard leaves an epoch key behind, and its error recommends best effort. Following that advice must not cause a NodeGuardBypassed warning.
func TestBestEffortBypassesOnlyAGuardThatHasVoted(t *testing.T) {
	for name, row := range map[string]struct {
		nodes    fleetConfig
		option   redlock.Option
		warnings int
	}{
		"guard on":               {embeddedNodes(1), redlock.WithTTL(defaultTTL), 0},
		"best effort, voted":     {embeddedNodes(1), redlock.WithBestEffort(), 1},
		"best effort, left over": {freshNodes(1), redlock.WithBestEffort(), 0},
		"guard off, left over":   {freshNodes(1), redlock.WithoutRestartGuard(), 1},
	} {
		row.nodes.subtest(t, name, func(f *client) {
			_ = f.acquireErr(tryLock) // Only the epoch matters.
			c := f.newDirectClient(row.option)
			time.Sleep(100 * ms)
			c.assertEqual("warnings", len(c.events(redlock.NodeGuardBypassed)), row.warnings)
		})
	}
}
