// Package padding detects stray characters that files and shells leave around a value: the carriage return of a Windows
// line ending, whitespace, a byte-order mark, or quotes that the parser of an environment file did not remove.
//
// Such padding is dangerous in a namespace. Any text is a valid namespace, so no error occurs, but the client locks
// different keys from its peers and mutual exclusion is lost.
package padding

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Is reports whether a character may stand around a value without being meant as a part of it.
func Is(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("\"'“”‘’\ufeff\u200b", r)
}

// Trim removes the padding around a value.
func Trim(value string) string { return strings.TrimFunc(value, Is) }

// commentStart matches the beginning of a comment at the end of a line.
var commentStart = regexp.MustCompile(`\s#`)

// Describe says what a value has that was hardly meant as a part of it, as in "contains a comment". It returns "" for
// a clean value.
func Describe(value string) string {
	first, _ := utf8.DecodeRuneInString(value)
	last, _ := utf8.DecodeLastRuneInString(value)
	switch {
	case commentStart.MatchString(value):
		return "contains a comment"
	case Is(first):
		return fmt.Sprintf("begins with %q", string(first))
	case Is(last):
		return fmt.Sprintf("ends with %q", string(last))
	case strings.ContainsAny(value, "\r\n"):
		return "contains a line break"
	}
	return ""
}
