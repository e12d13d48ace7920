// Package clitest supports the tests of the command and of its internal packages. It has a few
// assertions, and the parser for the session scripts that cmd/redlock/testdata/README.md describes.
// Only tests import it.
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
	// SlowTimeout is a node timeout that is long enough for a node to answer on a busy machine.
	SlowTimeout = 3 * time.Second
)

// WantAll fails the test for each regular expression that does not match the text. In the expressions,
// ^ and $ match at the start and the end of each line.
func WantAll(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(`(?m)` + pattern).MatchString(text) {
			t.Errorf("nothing matches %q in:\n%s", pattern, text)
		}
	}
}

// Eventually waits until the condition is true, and ends the test if that takes more than a minute.
func Eventually(t *testing.T, description string, condition func() bool) {
	t.Helper()
	began := time.Now()
	for !condition() {
		if time.Since(began) > time.Minute {
			t.Fatalf("timed out after one minute: %s", description)
		}
		PauseBetweenLooks(began)
	}
}

// PauseBetweenLooks sleeps between two checks of a condition. The pauses grow with the time since the first check, so
// that a long wait takes little processor time from the other tests.
func PauseBetweenLooks(began time.Time) {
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
