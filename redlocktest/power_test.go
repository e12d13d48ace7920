package redlocktest

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
)

// waitForFsyncSteps are steps that wait until all earlier writes have been fsynced. An fsync is due every second. The
// first wait outlasts any fsync that is already in progress.
const waitForFsyncSteps = `
	sleep 1200ms
	soon admin INFO persistence => …aof_pending_bio_fsync:0…
	sleep 1200ms
	soon admin INFO persistence => …aof_pending_bio_fsync:0…`

// A client writes continuously until the power fails. With Everysec, PowerLoss must sometimes discard the most recent
// acknowledged writes, but never fsynced writes. With Always, it must keep every acknowledged write.
func TestPowerLoss(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	var all sync.WaitGroup // The cases run concurrently because they mostly wait.
	// A "bare" fleet is a real process without a proxy.
	for name, c := range map[string]struct {
		fleet            string
		early, late      string // These steps run in order. Writes acknowledged during the early steps must survive.
		minLossyAttempts int    // This many of about eight attempts must lose a write.
	}{
		"running": {"bare Everysec", "sleep 1300ms", waitForFsyncSteps + "\n sleep 300ms", 2},
		"paused":  {"bare Everysec", "sleep 100ms", waitForFsyncSteps + "\n sleep 300ms \n Pause \n sleep 100ms", 1},
		"always":  {"bare Always", "sleep 300ms", "", 0},
		// A rewritten AOF is a new file, so truncating it to the old length would discard durable writes.
		"rewritten": {"bare Everysec", "sleep 100ms", `admin BGREWRITEAOF
			soon admin INFO persistence => …aof_rewrite_in_progress:0…aof_rewrite_scheduled:0…`, 0},
	} {
		if name == "running" && !slowtest.Enabled() {
			continue // The run with -race omits the longest case, since "paused" loses writes too.
		}
		test := func(fx *fixture) {
			for attempts, lossy := 0, 0; attempts == 0 || lossy < c.minLossyAttempts; attempts++ {
				durable, acked, kept := writeUntilPowerLoss(fx, c.early, c.late)
				if kept < durable || name == "always" && kept < acked {
					fx.Fatalf("acknowledged %d, safe %d, kept %d", acked, durable, kept)
				}
				if kept < acked {
					lossy++
				} else if attempts >= 7 {
					fx.Fatalf("only %d power losses lost an acknowledged write", lossy)
				}
			}
		}
		all.Go(func() { t.Run(name, func(t *testing.T) { forEachFleet(t, c.fleet, test) }) })
	}
	// An idle node loses nothing, whether it is running or paused, and a second PowerLoss has no effect.
	forEachFleet(t, "bare Everysec", func(fx *fixture) {
		fx.requireSteps("admin SET k v", waitForFsyncSteps, "PowerLoss", "PowerLoss", "Restart", "admin GET k => v")
		fx.requireSteps("admin SET k w", waitForFsyncSteps, "Pause", "PowerLoss", "Restart", "admin GET k => w")
	})
	all.Wait()
}

// writeUntilPowerLoss appends 1, 2, 3 … to a list while it runs the steps, and then calls PowerLoss. It returns the
// number of writes acknowledged by the end of the early steps, acknowledged in total, and present after a restart.
func writeUntilPowerLoss(fx *fixture, early, late string) (durable, acked, kept int64) {
	fx.requireSteps("RestartEmpty")
	var last atomic.Int64
	var writer sync.WaitGroup
	writer.Go(func() {
		for fx.clients["hasty"].RPush(fx.Context(), "list", last.Load()+1).Err() == nil {
			last.Add(1)
			time.Sleep(time.Millisecond)
		}
	})
	fx.requireSteps(early)
	require.Eventually(fx.T, hangTimeout, "a write is acknowledged", func() bool { return last.Load() > 0 })
	durable = last.Load()
	fx.requireSteps(late, "PowerLoss", "Running => false")
	writer.Wait()
	fx.requireSteps("Restart")
	left, err := fx.node.Client().LRange(fx.Context(), "list", 0, -1).Result()
	require.NoError(fx, err)
	for i, v := range left {
		if v != strconv.Itoa(i+1) {
			fx.Fatalf("entry %d is %s: the surviving writes are not a prefix of all writes", i+1, v)
		}
	}
	return durable, last.Load(), int64(len(left))
}
