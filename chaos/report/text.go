package report

import (
	"fmt"
	"strings"
	"unicode"
)

// Text returns the result of the run for a terminal or a log: the verdicts, the most severe findings, the warnings, and
// the commands that replay their plans. It contains no control characters other than the newline after each line.
func (r *Report) Text() string {
	s := summarise(r)
	lines := []string{s.Headline, s.Line}
	for _, claim := range s.Claims {
		lines = append(lines, fmt.Sprintf("%s (%s): %s", property(claim.Name), claim.Name, claim.Verdict))
	}
	lines = append(lines, "verdict: "+string(s.Verdict))
	for _, reason := range s.ShownReasons() {
		lines = append(lines, "  "+reason)
	}
	for _, n := range s.Notes {
		lines = append(lines, n.lines()...)
	}
	examples := s.examples()
	for _, f := range examples {
		lines = append(lines, "")
		lines = append(lines, f.lines()...)
	}
	if len(examples) > 0 {
		lines = append(lines, "")
	}
	return joinLines(lines)
}

func (n note) lines() []string {
	lines := []string{n.Tier + ": " + n.Text}
	for _, text := range n.Errors {
		lines = append(lines, "  "+text)
	}
	return lines
}

func (f shownFinding) lines() []string {
	lines := []string{f.Headline(), fmt.Sprintf("%s, seed %d, finding 1 of %s: %s", f.Tier, f.Seed, number(f.Total), f.shortText())}
	if f.Replay != "" {
		lines = append(lines, "replay: "+f.Replay)
	}
	return lines
}

// shortText returns the text with rounded times, and without the goroutine stacks that follow the reason for a crash.
func (f shownFinding) shortText() string {
	if f.Check == "process" {
		reason, _, _ := strings.Cut(f.Text, "\n")
		return reason
	}
	return roundTimes(f.Text)
}

// joinLines makes each line printable and ends it with a newline.
func joinLines(lines []string) string {
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(printable(line) + "\n")
	}
	return text.String()
}

// printable replaces control characters and line breaks with spaces, and invalid UTF-8 with U+FFFD.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			return ' '
		}
		return r
	}, text)
}
