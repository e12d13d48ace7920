package servercheck

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// IsStray reports whether the result of a command without a receipt is plainly that of another (R21). Such a result could
// make a server look safer than it is.
func IsStray(command []any, result wire.Result) bool {
	if result.Value == nil {
		return false
	}
	text, isText := result.Value.(string)
	switch command[0] {
	case "info":
		return !isText || isOtherSection(text, fmt.Sprint(command[1]))
	case "config":
		nameAndValue, _ := result.Value.([]any)
		return len(nameAndValue) > 0 && nameAndValue[0] != command[2]
	case "eval":
		if command[1] == wire.EmptyScript()[1] {
			return result.Value != int64(len(wire.KeysOf(command)))
		}
		return strings.Contains(text, "\n") // Only INFO has several lines.
	}
	return false
}

// sectionsInUse are the sections of INFO for which a Locker asks.
var sectionsInUse = []string{"server", "replication", "memory", "stats"}

// isOtherSection reports whether info is one section, but not the wanted one. A proxy may leave out the headings, or answer
// each INFO with the same several sections.
func isOtherSection(info, wanted string) bool {
	heading, rest, _ := strings.Cut(info, "\n")
	_, name, _ := strings.Cut(heading, "# ") // Under RESP3, rueidis leaves "txt:" before it.
	section := strings.ToLower(strings.TrimSpace(name))
	return section != wanted && slices.Contains(sectionsInUse, section) && !strings.Contains(rest, "# ")
}
