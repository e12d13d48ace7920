package display

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"
)

// Page prints lines, paragraphs and tables for a person to read.
type Page struct {
	Out io.Writer
	// Width is the number of columns after which lines are cut off. A Width of 0 means no limit.
	Width int
	// Colour enables the escape sequences for styles.
	Colour bool
}

// NewPage returns a page that suits out. If out is a terminal, the page has the terminal's width,
// and uses colours unless the variables NO_COLOR or TERM forbid them.
func NewPage(out io.Writer) *Page {
	width, _ := TerminalSize(out)
	colour := IsTerminal(out) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	return &Page{Out: out, Width: width, Colour: colour}
}

// WrapWidth returns the width at which long text is wrapped: that of the page, or 100 if the page has no limit.
func (p *Page) WrapWidth() int { return cmp.Or(p.Width, 100) }

// Line prints one line made of the given spans. Without spans it prints an empty line.
func (p *Page) Line(spans ...Span) {
	var line Line
	for _, span := range spans {
		span.Text = redactFor(p.Out, span.Text)
		line = append(line, span)
	}
	fmt.Fprintln(p.Out, line.Render(p.Width, p.Colour))
}

// Paragraph prints a label, which may be empty, followed by a text that is wrapped between words.
// All lines after the first are indented by indent columns.
func (p *Page) Paragraph(label Span, text string, indent int) {
	line := Line{Tab(0)}
	if label.Text != "" {
		label.Text = redactFor(p.Out, label.Text) // The width of what is shown decides where the text wraps.
		line = append(line, label, Tab(0))
	}
	for i, word := range strings.Fields(redactFor(p.Out, text)) {
		switch {
		case i == 0:
		case utf8.RuneCountInString(line.Render(0, false)+word) >= max(40, p.WrapWidth()):
			p.Line(line...)
			line = Line{Tab(indent)}
		default:
			word = " " + word
		}
		line = append(line, Normal.Sprintf("%s", word))
	}
	p.Line(line...)
}

// Note prints an empty line and then a paragraph without a label.
func (p *Page) Note(text string) {
	p.Line()
	p.Paragraph(Span{}, text, 2)
}

// Table prints a header and rows in aligned columns. A cell is either a [Span], or any other value, which is
// printed with %v. The last cell of a row does not widen its column. So a row with fewer cells can end in a long
// text without disturbing the layout.
func (p *Page) Table(header []string, rows [][]any) {
	cellsByRow := make([][]Span, 1+len(rows))
	for _, title := range header {
		cellsByRow[0] = append(cellsByRow[0], Dim.Sprintf("%s", title))
	}
	for i, row := range rows {
		for _, cell := range row {
			cellsByRow[1+i] = append(cellsByRow[1+i], toSpan(cell))
		}
	}
	widths := make([]int, len(header))
	for _, cells := range cellsByRow {
		for i, cell := range cells[:len(cells)-1] {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell.Text))
		}
	}
	for _, cells := range cellsByRow {
		var line Line
		column := minSpacesAtTabStop
		for i, cell := range cells {
			line = append(line, Tab(column), cell)
			column += widths[i] + minSpacesAtTabStop
		}
		p.Line(line...)
	}
}

// toSpan converts a table cell to a span.
func toSpan(cell any) Span {
	if span, ok := cell.(Span); ok {
		return span
	}
	return Normal.Sprintf("%v", cell)
}
