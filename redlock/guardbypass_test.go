package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// A client with the guard that was refused leaves an epoch, and its error advises best effort.
func TestBestEffortBypassesOnlyAGuardThatHasVoted(t *testing.T) {
	for name, row := range map[string]struct {
		nodes    setup
		option   redlock.Option
		warnings int
	}{
		"guard on":               {scripted(1), redlock.WithTTL(ttl), 0},
		"best effort, voted":     {scripted(1), redlock.WithBestEffort(), 1},
		"best effort, left over": {setup{n: 1, scripts: true, blank: true}, redlock.WithBestEffort(), 0},
		"guard off, left over":   {setup{n: 1, scripts: true, blank: true}, redlock.WithoutRestartGuard(), 1},
	} {
		row.nodes.run(t, name, func(f *client) {
			_ = f.err(trying) // Only the epoch matters.
			c := f.plain(row.option)
			time.Sleep(100 * ms)
			c.same("warnings", len(c.events(redlock.NodeGuardBypassed)), row.warnings)
		})
	}
}
