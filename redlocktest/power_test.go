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

// awaitFsync returns when everything that was written before the call has been
// fsynced. An fsync is due every second; the first round outlasts the one that
// may be under way already.
const awaitFsync = `
	sleep 1200ms
	soon admin INFO persistence => …aof_pending_bio_fsync:0…
	sleep 1200ms
	soon admin INFO persistence => …aof_pending_bio_fsync:0…`

// Acknowledged writes vanish, the last ones only, and never those that are safe.
func TestPowerLoss(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // they mostly wait
	for name, c := range map[string]struct {
		fleet       string
		early, late string // steps; what was acknowledged between them is safe
		lossy       int    // so many tries of eight must lose something
	}{
		"running": {"bare Everysec", "sleep 1300ms", awaitFsync + "\n sleep 300ms", 2},
		"paused":  {"bare Everysec", "", "sleep 1700ms \n Pause \n sleep 100ms", 1},
		"always":  {"bare Always", "sleep 300ms", "", 0},
		// A rewritten AOF is another file; cutting it would take what is safe.
		"rewritten": {"bare Everysec", "sleep 100ms", `admin BGREWRITEAOF
			soon admin INFO persistence => …aof_rewrite_in_progress:0…aof_rewrite_scheduled:0…`, 0},
	} {
		if name == "running" && !slowtest.Enabled() {
			continue // It takes longest, and "paused" loses writes too.
		}
		test := func(s *stage) {
			for tries, lossy := 0, 0; tries == 0 || lossy < c.lossy; tries++ {
				safe, acked, kept := losePower(s, c.early, c.late)
				if kept < safe || name == "always" && kept < acked {
					s.Fatalf("acknowledged %d, safe %d, kept %d", acked, safe, kept)
				}
				if kept < acked {
					lossy++
				} else if tries >= 7 {
					s.Fatalf("only %d power losses lost an acknowledged write", lossy)
				}
			}
		}
		all.Go(func() { t.Run(name, func(t *testing.T) { on(t, c.fleet, test) }) })
	}
	// What an earlier life wrote, and a quiet node, lose nothing.
	on(t, "bare Everysec", func(s *stage) {
		s.play("admin SET k v", awaitFsync, "PowerLoss", "PowerLoss", "Restart", "admin GET k => v")
		s.play("admin SET k w", awaitFsync, "Pause", "PowerLoss", "Restart", "admin GET k => w")
	})
	all.Wait()
}

// losePower appends 1, 2, 3 … to a list until the power is lost, after the steps. It returns
// how many were acknowledged after the early steps and in all, and how many are left.
func losePower(s *stage, early, late string) (safe, acked, kept int64) {
	s.play("RestartEmpty")
	var last atomic.Int64
	var writer sync.WaitGroup
	writer.Go(func() {
		for s.clients["hasty"].RPush(s.Context(), "list", last.Load()+1).Err() == nil {
			last.Add(1)
			time.Sleep(time.Millisecond)
		}
	})
	s.play(early)
	if early != "" {
		eventually(s.T, "a first write", func() bool { return last.Load() > 0 })
		safe = last.Load()
	}
	s.play(late, "PowerLoss", "Running => false")
	writer.Wait()
	s.play("Restart")
	left, err := s.node.Client().LRange(s.Context(), "list", 0, -1).Result()
	require.NoError(s, err)
	for i, v := range left {
		if v != strconv.Itoa(i+1) {
			s.Fatalf("entry %d is %s: not the oldest are left", i+1, v)
		}
	}
	return safe, last.Load(), int64(len(left))
}
