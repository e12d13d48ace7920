package redlock_test

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	. "github.com/quorumlock/redlock/redlock"
)

// The log names a node when it fails, at level Warn, and when it is back, at level Info.
func TestLogNamesANodeThatFailsAndReturns(t *testing.T) {
	scripted(3).play(t, func(fleet *client) {
		var log strings.Builder
		c := fleet.plain(WithLogger(slog.New(slog.NewTextHandler(&log, nil))), WithNodeNames("a", "b", "c"))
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
