package stuck

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These values have the format of this library.
const (
	firstHolder  = "lockerlockeAzzzzzzzzzzzzzzzzzzzzzzzzzz"
	secondHolder = "lockerlockeBzzzzzzzzzzzzzzzzzzzzzzzzzz"
)

// fixture is a Detector for three nodes, whose replies the test supplies.
type fixture struct {
	*testing.T
	*Detector
	output strings.Builder
}

func runWithDetector(t *testing.T, title string, test func(f *fixture)) {
	t.Run(title, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{T: t}
			s := settings.Defaults()
			s.Events.Logger = slog.New(slog.NewTextHandler(&f.output, nil))
			clock := bootclock.New(func(time.Time) time.Duration { return 0 })
			f.Detector = NewDetector(&broadcast.Group{Settings: &s, Clock: clock, Nodes: make([]nodeapi.Node, 3)}, "own")
			test(f)
		})
	})
}

// fail simulates a brief call that sees the given value on each node, and gives up.
func (f *fixture) fail(key string, valueByNode ...string) {
	f.Watch(key)
	for i, value := range valueByNode {
		f.Observe(key, i, &protocol.Reply{Holder: value, Left: time.Second})
	}
	f.Unwatch(key, false)
}

func (f *fixture) failBehind(key, holder string) { f.fail(key, holder, holder, holder) }

func (f *fixture) assertRecords(want int) {
	f.Helper()
	require.Equal(f, "records", strings.Count(f.output.String(), message), want)
}

func TestHolderIsRememberedBetweenCalls(t *testing.T) {
	for title, row := range map[string]struct {
		holders []string
		pause   time.Duration
		want    int
	}{
		"three calls in 30 s":      {[]string{firstHolder, firstHolder, firstHolder}, 15 * time.Second, 1},
		"three calls in less time": {[]string{firstHolder, firstHolder, firstHolder}, 14 * time.Second, 0},
		"two calls":                {[]string{firstHolder, firstHolder}, time.Hour, 0},
		"a new holder":             {[]string{firstHolder, secondHolder, secondHolder}, time.Hour, 0},
		"a constant foreign value": {[]string{"1", "1", "1"}, time.Hour, 0},
	} {
		runWithDetector(t, title, func(f *fixture) {
			for _, holder := range row.holders {
				f.failBehind("x", holder)
				time.Sleep(row.pause)
			}
			f.assertRecords(row.want)
		})
	}
}

func TestLeftoverOfARememberedHolderIsNotLogged(t *testing.T) {
	runWithDetector(t, "its node replies first", func(f *fixture) {
		f.failBehind("x", firstHolder)
		f.failBehind("x", firstHolder)
		time.Sleep(time.Minute)
		f.fail("x", firstHolder, secondHolder, secondHolder)
		f.assertRecords(0)
	})
}

func TestOnlyFailedCallsTakeUpTheMemory(t *testing.T) {
	for othersAcquire, want := range map[bool]int{true: 1, false: 0} {
		runWithDetector(t, fmt.Sprint("others acquire: ", othersAcquire), func(f *fixture) {
			for range minSeparateCalls {
				f.failBehind("x", firstHolder)
				for i := range 2 * idleWatchesPerGeneration {
					f.Watch(fmt.Sprint(i))
					f.Unwatch(fmt.Sprint(i), othersAcquire)
				}
				time.Sleep(threshold)
			}
			f.assertRecords(want)
			require.Equal(f, "active watches", len(f.watchByKey), 0)
		})
	}
}

func TestManyStuckLocksAreLoggedGradually(t *testing.T) {
	runWithDetector(t, "25 locks", func(f *fixture) {
		for _, want := range []int{0, 0, 10, 20, 25, 25} {
			for i := range 25 {
				f.failBehind(fmt.Sprint(i), firstHolder)
			}
			f.assertRecords(want)
			time.Sleep(time.Minute)
		}
	})
}
