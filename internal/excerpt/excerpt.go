// Package excerpt shortens texts and lists for error messages, so that a message does not grow with its input.
package excerpt

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// maxQuotedBytes limits a quoted name, which may have 64 KiB.
	maxQuotedBytes = 100
	// maxHostBytes leaves room for the longest DNS name with a scheme and a port.
	maxHostBytes = 300
	// maxMessageBytes is several times the length of the longest advice.
	maxMessageBytes = 4 << 10
)

// Quote quotes a name. If the name is truncated, "..." follows the closing quote.
func Quote(name string) string {
	if len(name) <= maxQuotedBytes {
		return strconv.Quote(name)
	}
	return strconv.Quote(name[:characterStart(name, maxQuotedBytes)]) + "..."
}

// Host shortens the address or name of a node.
func Host(name string) string { return withoutMiddle(name, maxHostBytes) }

// Message shortens the text of an error that may repeat its input, as those of servers and other packages do.
func Message(text string) string { return withoutMiddle(text, maxMessageBytes) }

// withoutMiddle keeps both ends of a long text, because a port or the advice in an error comes last.
func withoutMiddle(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	headEnd := characterStart(text, maxBytes/2)
	tailStart := characterStart(text, len(text)-maxBytes/2)
	return text[:headEnd] + "..." + text[tailStart:]
}

// characterStart returns the offset of the character that includes the byte at offset.
func characterStart(text string, offset int) int {
	start := offset
	for start > offset-utf8.UTFMax && !utf8.RuneStart(text[start]) {
		start--
	}
	return start
}

// List formats up to maxShown items and counts the others, as in "a, b and 3 more".
func List[Item any](items []Item, maxShown int, format func(Item) string) string {
	shown := make([]string, min(len(items), maxShown))
	for i := range shown {
		shown[i] = format(items[i])
	}
	text := strings.Join(shown, ", ")
	if len(shown) < len(items) {
		text += fmt.Sprintf(" and %d more", len(items)-len(shown))
	}
	return text
}

// Sources lists a few of the nodes, groups or locks that an error is about. A typical fleet is listed completely.
func Sources(names []string) string {
	const maxShown = 5
	return List(names, maxShown, Host)
}
