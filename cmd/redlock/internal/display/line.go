// Package display formats the output of the command for a terminal.
//
// A [Span] is a piece of text in one [Style], a [Line] is a sequence of spans, and a [Page] prints
// lines, paragraphs and tables within the width of the terminal.
//
// Lock names, values, meta texts, arguments and the replies of servers are untrusted text. Such text must not be
// able to control the terminal that shows it. [Style.Sprintf] therefore passes all text through [Printable]. Code
// that prints such text without a Page must call Printable itself.
package display

import (
	"fmt"
	"strings"
)

// Style is the ANSI code for the colour or weight of a text. Colours may be switched off, so output
// must never convey anything by its style alone.
type Style string

// These are the styles that the command uses.
const (
	Normal Style = ""
	Bold   Style = "1"
	Dim    Style = "2"
	Green  Style = "32"
	Yellow Style = "33"
	Red    Style = "1;31"
)

// Sprintf formats a text, makes it safe with [Printable], and returns it as a span in style s.
func (s Style) Sprintf(format string, args ...any) Span {
	return Span{Text: Printable(fmt.Sprintf(format, args...)), Style: s}
}

// Span is a part of a line: either a text in one style, or a tab stop made by [Tab].
type Span struct {
	Text  string
	Style Style
	// padToColumn is the column up to which a tab stop pads the line. It is 0 in a span of text.
	padToColumn int
}

// minSpacesAtTabStop is the smallest number of spaces that a tab stop inserts.
const minSpacesAtTabStop = 2

// Tab returns a span that pads the line with spaces up to the given column. It always inserts at least two spaces.
func Tab(column int) Span { return Span{padToColumn: max(minSpacesAtTabStop, column)} }

// Line is one line of output, made of spans.
type Line []Span

// Render returns the text of the line, cut off after width columns. A width of 0 means no limit.
// Render assumes that every character takes one column.
func (l Line) Render(width int, colour bool) string {
	var out strings.Builder
	column := 0
	for _, span := range l {
		text := []rune(span.Text)
		if span.padToColumn > 0 {
			text = []rune(strings.Repeat(" ", max(minSpacesAtTabStop, span.padToColumn-column)))
		}
		if width > 0 {
			text = text[:min(len(text), width-column)]
		}
		column += len(text)
		if colour && span.Style != Normal && len(text) > 0 {
			fmt.Fprintf(&out, "\x1b[%sm%s\x1b[0m", span.Style, string(text))
		} else {
			out.WriteString(string(text))
		}
	}
	return out.String()
}
