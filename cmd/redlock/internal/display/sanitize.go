package display

import (
	"fmt"
	"strings"
	"unicode"
)

// isTerminalControlRune reports whether a character moves the cursor, begins an escape sequence, breaks
// the line, or changes the order in which the surrounding text is shown.
func isTerminalControlRune(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Printable makes untrusted text safe to print in a terminal. Each character that controls a
// terminal becomes a space, and each byte that is not UTF-8 becomes U+FFFD.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if isTerminalControlRune(r) {
			return ' '
		}
		return r
	}, text)
}

// PrintableJSON makes the output of encoding/json safe to print without changing what it decodes to.
//
// The encoder already escapes the characters below U+0020 inside strings. Any that remain are the encoder's own
// line breaks, and are kept. The encoder does not escape DEL, the C1 controls or the bidirectional controls. Those
// can only occur inside strings, so PrintableJSON can replace them by \u escapes.
func PrintableJSON(encoded string) string {
	var escaped strings.Builder
	for _, r := range encoded {
		if r >= ' ' && isTerminalControlRune(r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	return escaped.String()
}
