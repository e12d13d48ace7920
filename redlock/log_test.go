package redlock_test

import (
	"bytes"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// The log reports events that callers cannot otherwise see, once each and at the right level. It contains no lock
// value.
func TestLog(t *testing.T) {
	var text bytes.Buffer
	log := slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))
	modelNodes(3, redlock.WithLogger(log), withoutObserver).run(t, func(c *client) {
		c.models[1].advanceTokenCounter(sec)
		c.unlock(c.mustAcquire(blockingLock, redlock.Meta("host-7")))
		c.mustLock(c.Lock(background, "y", redlock.Meta("host-7")))
		c.setLinks(temporaryError(errors.New("gone")))
		time.Sleep(defaultTTL)
		c.assertNoError(c.Close())
		for line, n := range map[string]int{
			`level=WARN msg="redlock: lock lost" name=y token=`:      1,
			`level=DEBUG msg="redlock: token written back" name=x `:  1,
			`level=DEBUG msg="redlock: renewal ended" name=y token=`: 1,
			`error="redlock: no quorum: 2 of 3 nodes did not vote`:   1,
			"acquire": 0, "release": 0, "host-7": 0, "INFO": 0, "ERROR": 0,
		} {
			c.assertTrue(strings.Count(text.String(), line) == n, "%q is not %d times in\n%s", line, n, &text)
		}
	})
}

// The log names a node when it fails, at level Warn, and when it is back, at level Info.
func TestLogNamesANodeThatFailsAndReturns(t *testing.T) {
	embeddedNodes(3).run(t, func(fleet *client) {
		var log strings.Builder
		c := fleet.newDirectClient(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))),
			redlock.WithNodeNames("a", "b", "c"))
		c.embedded.Node(1).Cut()
		time.Sleep(4 * sec)
		c.embedded.Node(1).Mend()
		time.Sleep(3 * sec)
		c.assertNoError(c.Close())

		want := regexp.MustCompile(`^time=\S+ level=WARN msg="redlock: node down" node=b error=.+\n` +
			`time=\S+ level=INFO msg="redlock: node up" node=b\n$`)
		c.assertTrue(want.MatchString(log.String()), "the log is\n%s\nwant it to match\n%s", &log, want)
	})
}

// blockedWriter is a pipe that nobody reads.
type blockedWriter chan struct{}

func (w blockedWriter) Write(line []byte) (int, error) {
	<-w
	return len(line), nil
}

// The node's own goroutine logs its quarantine, and must continue to send the renewals.
func TestBlockedLoggerHoldsUpNeitherRenewalsNorClose(t *testing.T) {
	embeddedNodes(3).run(t, func(fleet *client) {
		pipe := make(blockedWriter)
		defer close(pipe)
		c := fleet.newDirectClient(redlock.WithLogger(slog.New(slog.NewTextHandler(pipe, nil))))
		lock := c.mustTryLockAndSleep()
		c.assertNoError(c.embedded.Node(0).RestartEmpty())
		c.unlock(c.mustLock(c.Lock(background, "y")))
		time.Sleep(2 * defaultTTL)
		c.embedded.Node(1).Kill()
		time.Sleep(2 * defaultTTL)
		c.assertNoError(lock.Err())
		c.unlockWhenCancelled()
		c.resetStopwatch()
		c.assertNoError(c.Close())
		c.assertElapsedBetween(0, 20*ms)
	})
}
