package main

import (
	"fmt"
	"strings"
	"unicode"
)

// Names, values, meta texts, arguments and the replies of servers are written by others. This file
// keeps them from steering the terminal that shows them.

// steersTerminal reports whether a character moves the cursor, begins an escape sequence, breaks
// the line, or changes the order in which the text around it is shown.
func steersTerminal(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// printable makes a text harmless for people to read. Each character that steers a terminal
// becomes a space, and each byte that is not UTF-8 becomes U+FFFD.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if steersTerminal(r) {
			return ' '
		}
		return r
	}, text)
}

// printableJSON makes the output of encoding/json harmless without changing what it decodes to.
// That package escapes the characters below the space, so those that are left are its own line
// breaks. It does not escape DEL, the C1 controls or the bidirectional ones, which can only stand
// within strings.
func printableJSON(encoded string) string {
	var escaped strings.Builder
	for _, r := range encoded {
		if r >= ' ' && steersTerminal(r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}
