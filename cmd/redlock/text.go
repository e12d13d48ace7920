package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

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

// printable makes control characters harmless: an error text may hold what a
// server sent.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || (r >= 0x7f && r < 0xa0) {
			return ' '
		}
		return r
	}, text)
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
