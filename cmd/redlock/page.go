package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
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
	out := json.NewEncoder(a.stdout)
	out.SetIndent("", "  ")
	out.SetEscapeHTML(false)
	_ = out.Encode(found)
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
