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
	scripted(3).play(t, func(fleet *client) {
		var log strings.Builder
		c := fleet.plain(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))), redlock.WithNodeNames("a", "b", "c"))
		c.embedded.Node(1).Cut()
		time.Sleep(4 * sec)
		c.embedded.Node(1).Mend()
		time.Sleep(3 * sec)
		c.ok(c.Close())

		want := regexp.MustCompile(`^time=\S+ level=WARN msg="redlock: node down" node=b error=.+\n` +
			`time=\S+ level=INFO msg="redlock: node up" node=b\n$`)
		c.that(want.MatchString(log.String()), "the log is\n%s\nwant it to match\n%s", &log, want)
	})
}

// blockedWriter is a pipe that nobody reads.
type blockedWriter chan struct{}

func (w blockedWriter) Write(line []byte) (int, error) {
	<-w
	return len(line), nil
}

// The node's own goroutine logs its quarantine, and must go on to send the renewals.
func TestBlockedLoggerHoldsUpNeitherRenewalsNorClose(t *testing.T) {
	scripted(3).play(t, func(fleet *client) {
		pipe := make(blockedWriter)
		defer close(pipe)
		c := fleet.plain(redlock.WithLogger(slog.New(slog.NewTextHandler(pipe, nil))))
		k := c.hold()
		c.ok(c.embedded.Node(0).RestartEmpty())
		c.unlock(c.must(c.Lock(background, "y")))
		time.Sleep(2 * ttl)
		c.embedded.Node(1).Kill()
		time.Sleep(2 * ttl)
		c.ok(k.Err())
		c.start()
		c.ok(c.Close())
		c.within(0, 20*ms)
	})
}
