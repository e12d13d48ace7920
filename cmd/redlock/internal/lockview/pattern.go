package lockview

import (
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// NoteIfPattern prints a note if a name under which nothing was found looks like a pattern of Redis. Such a name is
// legal, so it can neither be refused nor expanded.
func NoteIfPattern(page *display.Page, name string) {
	if strings.ContainsAny(name, "*?[") {
		page.Note("*, ? and [ are no wildcards here: to find names, give redlock list only what they begin with")
	}
}
