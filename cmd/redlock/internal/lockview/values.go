package lockview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// shownValueLength is how many characters of a value's random text are shown. That is enough to tell the value from
// others, and too little to take over the lock.
const shownValueLength = 8

// isForeign reports whether a key has content that this library did not write. left is the key's remaining lifetime.
func isForeign(value string, left time.Duration) bool {
	// A missing key has no lifetime, whereas a key that stores the empty string has one.
	isMissing := value == "" && left == 0
	return !isMissing && !claim.IsOwnContent(value, left)
}

// hasForeignValue reports whether any node has content that this library did not write.
func hasForeignValue(state redlock.State) bool {
	return slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool { return isForeign(n.Value, n.Left) })
}

// hasOwnValue reports whether any node has content that this library wrote.
func hasOwnValue(state redlock.State) bool {
	return slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool { return claim.IsOwnContent(n.Value, n.Left) })
}

// valueFormatter turns the values of one lock into text that may be printed.
type valueFormatter struct {
	showValues bool
	// foreign lists the distinct foreign values so far.
	foreign []string
}

// format shortens a holder's value and replaces a foreign one, unless showValues is set.
func (f *valueFormatter) format(value string, left time.Duration) string {
	switch {
	case f.showValues:
		return value
	case isForeign(value, left):
		return f.labelForeign(value)
	case value == "" || protocol.IsMarker(value):
		return value
	}
	random, meta, _ := strings.Cut(value, ":")
	// The end of the value is shown, because all values of one Locker begin alike.
	suffix := "…" + random[len(random)-shownValueLength:]
	if meta == "" {
		return suffix
	}
	return suffix + " " + meta
}

// labelForeign returns a label that shows which nodes agree. It uses a number instead of a hash, because a short
// record could be guessed from its hash.
func (f *valueFormatter) labelForeign(value string) string {
	if !slices.Contains(f.foreign, value) {
		f.foreign = append(f.foreign, value)
	}
	number := slices.Index(f.foreign, value) + 1
	if number == 1 {
		return "[foreign value]"
	}
	return fmt.Sprintf("[foreign value %d]", number)
}
