package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/term"
)

// outFlags choose between a table for people and JSON for programs.
type outFlags struct {
	JSON  bool `name:"json" xor:"format" help:"Print JSON, as in a pipe."`
	Table bool `xor:"format" help:"Print a table, as in a terminal."`
}

// terminal is the size of the terminal that a stream is, or 0 where it has none.
func terminal(stream any) (width, height int, is bool) {
	f, is := stream.(*os.File)
	if !is || !term.IsTerminal(int(f.Fd())) {
		return 0, 0, false
	}
	width, height, _ = term.GetSize(int(f.Fd()))
	return max(0, width), max(0, height), true
}

// attended says whether somebody is likely to read or type there.
func attended(stream any) bool {
	_, _, is := terminal(stream)
	return is
}

// page is where a command prints for people.
type page struct {
	out    io.Writer
	width  int // of the terminal, 0 for any
	colour bool
}

func (a app) page() *page {
	width, _, is := terminal(a.stdout)
	return &page{a.stdout, width, is && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
}

func (a app) wantsJSON(f outFlags) bool { return f.JSON || !f.Table && !attended(a.stdout) }

// show prints what a command has found, for people or for programs.
func (a app) show(f outFlags, found interface{ print(*page) }) {
	if !a.wantsJSON(f) {
		found.print(a.page())
		return
	}
	var encoded strings.Builder
	out := json.NewEncoder(&encoded)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false)
	_ = out.Encode(found)
	fmt.Fprint(a.stdout, printableJSON(encoded.String()))
}

func (p *page) print(l ...span) { fmt.Fprintln(p.out, line(l).render(p.width, p.colour)) }

// paragraph writes a label and a text behind it, on as many lines as the
// terminal makes of it, those after the first indented.
func (p *page) paragraph(label span, text string, indent int) {
	l := when(label.text == "", line{tab(0)}, line{tab(0), label, tab(0)})
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
		case utf8.RuneCountInString(l.render(0, false)+word) >= max(40, cmp.Or(p.width, 100)):
			p.print(l...)
			l = line{tab(indent)}
		default:
			word = " " + word
		}
		l = append(l, normal.of("%s", word))
	}
	p.print(l...)
}

// note writes a paragraph after an empty line.
func (p *page) note(text string) {
	p.print()
	p.paragraph(span{}, text, 2)
}

// table writes a header and rows, in columns as wide as what is in them; the last
// cell of a row may be any length. A cell is a span, or a text without a style.
func (p *page) table(head []string, rows [][]any) {
	widths, lines := make([]int, len(head)), make([]line, 1+len(rows))
	for _, text := range head {
		lines[0] = append(lines[0], dim.of("%s", text))
	}
	for i, row := range rows {
		for _, cell := range row {
			s, is := cell.(span)
			lines[1+i] = append(lines[1+i], when(is, s, normal.of("%v", cell)))
		}
	}
	for _, cells := range lines {
		for i, cell := range cells[:len(cells)-1] {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell.text))
		}
	}
	for _, cells := range lines {
		var l line
		column := 2
		for i, cell := range cells {
			l = append(l, tab(column), cell)
			column += widths[i] + 2
		}
		p.print(l...)
	}
}

// style is how a part of a line looks: its code for a terminal. Where colours are off it
// looks like all others, so a style never says what no word says.
type style string

const (
	normal style = ""
	bold   style = "1"
	dim    style = "2"
	green  style = "32"
	yellow style = "33"
	red    style = "1;31"
)

// line is a line of text in parts.
type line []span

type span struct {
	text   string
	style  style
	column int // of a tab
}

// of is a part of a line in this style.
func (s style) of(format string, args ...any) span {
	return span{text: printable(fmt.Sprintf(format, args...)), style: s}
}

// tab is spaces up to a column, and two at least.
func tab(column int) span { return span{column: max(2, column)} }

// render writes the line for a terminal of that width; 0 is any width. What
// does not fit is cut off. All characters here take one column.
func (l line) render(width int, colour bool) string {
	var b strings.Builder
	at := 0
	for _, s := range l {
		text := []rune(when(s.column > 0, strings.Repeat(" ", max(2, s.column-at)), s.text))
		if width > 0 {
			text = text[:min(len(text), width-at)]
		}
		at += len(text)
		if colour && s.style != normal && len(text) > 0 {
			fmt.Fprintf(&b, "\x1b[%sm%s\x1b[0m", s.style, string(text))
		} else {
			b.WriteString(string(text))
		}
	}
	return b.String()
}

// short is a duration with two or three digits that matter.
func short(d time.Duration) string {
	switch {
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.1fms", float64(d)/float64(time.Millisecond))
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.2fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// count is a number with a comma every three digits.
func count(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", count(n/1000), n%1000)
}

// some is a number of things: 1 node, 2 nodes.
func some(n int, what string) string { return count(n) + " " + what + when(n == 1, "", "s") }

func when[T any](cond bool, yes, no T) T {
	if cond {
		return yes
	}
	return no
}

// millis is a duration that JSON shows in milliseconds.
type millis time.Duration

func (m millis) MarshalJSON() ([]byte, error) {
	ms := math.Round(float64(m)/float64(time.Microsecond)) / 1000
	return strconv.AppendFloat(nil, ms, 'f', -1, 64), nil
}
