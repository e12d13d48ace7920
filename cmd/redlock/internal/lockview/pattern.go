package lockview

import (
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// PatternNote is for a user who has found nothing under a name that looks like a pattern. Such a name is legal, so it
// can neither be refused nor expanded.
const PatternNote = "*, ? and [ are not treated as wildcards: to search for locks, pass a name prefix to redlock list"

// LooksLikePattern reports whether the name has a wildcard of Redis.
func LooksLikePattern(name string) bool { return strings.ContainsAny(name, "*?[") }

// NoteIfPattern prints [PatternNote] if it applies to the name.
func NoteIfPattern(page *display.Page, name string) {
	if LooksLikePattern(name) {
		page.Note(PatternNote)
	}
}
