package redlock_test

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// The log names a node when it fails, at level Warn, and when it is back, at level Info.
func TestLogNamesANodeThatFailsAndReturns(t *testing.T) {
	embeddedNodes(3).run(t, func(fleet *client) {
		var log strings.Builder
		c := fleet.newDirectClient(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))), redlock.WithNodeNames("a", "b", "c"))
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
		lock := c.mustHoldOnAllNodes()
		c.assertNoError(c.embedded.Node(0).RestartEmpty())
		c.unlock(c.mustLock(c.Lock(background, "y")))
		time.Sleep(2 * defaultTTL)
		c.embedded.Node(1).Kill()
		time.Sleep(2 * defaultTTL)
		c.assertNoError(lock.Err())
		c.resetStopwatch()
		c.assertNoError(c.Close())
		c.assertElapsedBetween(0, 20*ms)
	})
}
