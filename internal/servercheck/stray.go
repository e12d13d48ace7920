package servercheck

import (
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/wire"
)

// isChecked reports whether the replies on a connection are checked (R21). Those of a user's own client are not.
func isChecked(conn driver.Conn) bool {
	checked, ok := conn.(interface{ HasReceipts() bool })
	return ok && checked.HasReceipts()
}

// isStrayForProbeWithoutKeys reports whether the first of the placementProbes has got the result of the second, or text.
func isStrayForProbeWithoutKeys(conn driver.Conn, result wire.Result) bool {
	_, isText := result.Value.(string)
	return isChecked(conn) && (isText || result.Value == int64(2))
}

// sectionsInUse are the sections of INFO for which a Locker asks.
var sectionsInUse = []string{"server", "replication", "memory", "stats"}

// IsStrayInfo reports whether a command is an INFO, and its result plainly that of another. INFO has no receipt (R21), and
// a field that is missing would count as one that the server hides. A proxy may still leave out headings, or
// answer each INFO with the same several sections.
func IsStrayInfo(conn driver.Conn, command []any, result wire.Result) bool {
	if command[0] != "info" || result.Value == nil || !isChecked(conn) {
		return false
	}
	text, isText := result.Value.(string)
	if !isText {
		return true
	}
	text = strings.ToLower(text)
	hasSection := func(section string) bool { return strings.Contains(text, "# "+section) }
	wanted, _ := command[1].(string)
	hasOneSection := !strings.Contains(text, "\n# ")
	return hasOneSection && !hasSection(wanted) && slices.ContainsFunc(sectionsInUse, hasSection)
}
