// Package clitest provides test helpers for the command and its internal packages, including the parser for the scripts
// that cmd/redlock/testdata/README.md describes. Only tests import it.
package clitest

import (
	"os"
	"regexp"
	"testing"
	"time"
)

const (
	// SlowTTL is a TTL that is long enough for no lock to be lost on a busy machine.
	SlowTTL = 30 * time.Second
	// SlowTimeout is a node timeout that is long enough for a node to answer on a busy machine. A TTL must
	// exceed two node timeouts, so it cannot be much longer.
	SlowTimeout = 10 * time.Second
	// HangTimeout limits how long a test waits for a condition. It only serves to detect a hang.
	HangTimeout = time.Minute
)

// AssertMatches fails the test for each regular expression that does not match the text. In the expressions,
// ^ and $ match at the start and the end of each line.
func AssertMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(`(?m)` + pattern).MatchString(text) {
			t.Errorf("nothing matches %q in:\n%s", pattern, text)
		}
	}
}

// SleepBeforeRetry sleeps between two attempts of a script command. The delay grows with the time since the first
// attempt, so that a long wait takes little CPU time from other tests.
func SleepBeforeRetry(began time.Time) {
	time.Sleep(min(10*time.Millisecond+time.Since(began)/5, 250*time.Millisecond))
}

// ReadFile returns the content of a file, or "" if the file cannot be read.
func ReadFile(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

// escapeSequence matches an ANSI escape sequence or a carriage return.
var escapeSequence = regexp.MustCompile("\x1b\\[[0-9;?]*[a-zA-Z]|\r")

// StripEscapes removes escape sequences and carriage returns from the output of a terminal.
func StripEscapes(text string) string { return escapeSequence.ReplaceAllString(text, "") }
