package scenario

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Reporter is the part of testing.TB that a Step needs. Fatalf must not return.
type Reporter interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Step is one line of a running scenario. Its methods consume the words of the line, and stop the test if a word is
// missing or malformed. A word that is never read also fails the test.
//
// Positional methods such as [Step.Word] consume the first unread word. [Step.Flag] and [Step.Option] search the whole
// line, so call them first if an optional positional word may follow.
type Step struct {
	// Position is the file and the line number.
	Position string
	// Text is the line without its first keyword and its comment, with the values of the variant filled in.
	Text string

	t       Reporter
	unread  []word
	results []string
}

// word is a word of a line.
type word struct {
	// value is the word without its quotes.
	value string
	// start and end are the offsets of the word, with its quotes, in the line.
	start, end int
}

// splitWords splits a line into words, up to a comment.
func splitWords(text string) ([]word, error) {
	var words []word
	for i := 0; i < len(text); {
		if text[i] == ' ' {
			i++
			continue
		}
		if strings.HasPrefix(text[i:], "# ") {
			break
		}
		w := word{start: i}
		for i < len(text) && text[i] != ' ' {
			if text[i] != '"' {
				w.value += text[i : i+1]
				i++
				continue
			}
			quoted, err := strconv.QuotedPrefix(text[i:])
			if err != nil {
				return nil, fmt.Errorf("malformed quotes in %s", text[i:])
			}
			unquoted, _ := strconv.Unquote(quoted) // QuotedPrefix has checked the syntax.
			w.value += unquoted
			i += len(quoted)
		}
		w.end = i
		words = append(words, w)
	}
	return words, nil
}

// NewStep returns a Step for a line that does not come from [Script.Run], such as a line in a Go test.
// The caller must call [Step.Done].
func NewStep(t Reporter, position, text string) *Step {
	t.Helper()
	s := &Step{Position: position, Text: text, t: t}
	words, err := splitWords(text)
	if err != nil {
		s.Fatalf("%v", err)
	}
	s.unread = words
	return s
}

// Errorf fails the test with the position and the text of the line, and lets the scenario continue.
func (s *Step) Errorf(format string, args ...any) {
	s.t.Helper()
	s.t.Errorf("%s: %s: %s", s.Position, s.Text, fmt.Sprintf(format, args...))
}

// Fatalf fails the test with the position and the text of the line, and stops the scenario.
func (s *Step) Fatalf(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%s: %s: %s", s.Position, s.Text, fmt.Sprintf(format, args...))
}

// Record adds lines to the results of an action. Empty lines and trailing spaces are dropped.
func (s *Step) Record(lines ...string) {
	for result := range strings.Lines(strings.Join(lines, "\n")) {
		result = strings.TrimRight(result, " \r\n")
		if result != "" {
			s.results = append(s.results, result)
		}
	}
}

// Done stops the test if a word is still unread. [Script.Run] calls Done after each line. A verb that may block
// calls Done itself before it acts.
func (s *Step) Done() {
	s.t.Helper()
	if s.More() {
		s.Fatalf("unknown or unused words %q", s.Words())
	}
}

// More reports whether a word is still unread.
func (s *Step) More() bool { return len(s.unread) > 0 }

// Peek returns the next word without reading it, or "" if there is none.
func (s *Step) Peek() string {
	if !s.More() {
		return ""
	}
	return s.unread[0].value
}

// Word reads the next word.
func (s *Step) Word() string {
	s.t.Helper()
	if !s.More() {
		s.Fatalf("a word is missing")
	}
	value := s.Peek()
	s.unread = s.unread[1:]
	return value
}

// OneOf reads the next word, which must be one of the choices.
func (s *Step) OneOf(choices ...string) string {
	s.t.Helper()
	value := s.Word()
	if !slices.Contains(choices, value) {
		s.Fatalf("%q is not one of %q", value, choices)
	}
	return value
}

// Words reads all remaining words. The caller must reject unknown ones.
func (s *Step) Words() []string {
	var values []string
	for s.More() {
		values = append(values, s.Word())
	}
	return values
}

// Rest reads all remaining words, and returns them with their quotes, separated by single spaces.
func (s *Step) Rest() string {
	var written []string
	for _, w := range s.unread {
		written = append(written, s.Text[w.start:w.end])
	}
	s.unread = nil
	return strings.Join(written, " ")
}

// Duration reads the next word as a duration.
func (s *Step) Duration() time.Duration {
	s.t.Helper()
	return s.ParseDuration(s.Word())
}

// Int reads the next word as an integer.
func (s *Step) Int() int {
	s.t.Helper()
	return s.ParseInt(s.Word())
}

// Flag reads the given unquoted word at any position, and reports whether it was present.
func (s *Step) Flag(name string) bool {
	_, found := s.take(func(written string) bool { return written == name })
	return found
}

// Option reads the word "key=value" at any position, and reports whether it was present.
func (s *Step) Option(key string) (value string, found bool) {
	value, found = s.take(func(written string) bool { return strings.HasPrefix(written, key+"=") })
	return strings.TrimPrefix(value, key+"="), found
}

// StringOption reads "key=value", and returns the fallback if the line has no such word.
func (s *Step) StringOption(key, fallback string) string {
	if value, found := s.Option(key); found {
		return value
	}
	return fallback
}

// DurationOption reads "key=1s", and returns the fallback if the line has no such word.
func (s *Step) DurationOption(key string, fallback time.Duration) time.Duration {
	s.t.Helper()
	if value, found := s.Option(key); found {
		return s.ParseDuration(value)
	}
	return fallback
}

// IntOption reads "key=3", and returns the fallback if the line has no such word.
func (s *Step) IntOption(key string, fallback int) int {
	s.t.Helper()
	if value, found := s.Option(key); found {
		return s.ParseInt(value)
	}
	return fallback
}

// take reads the first word whose source text matches. A duplicate stays unread, and so fails the line.
func (s *Step) take(matches func(written string) bool) (value string, found bool) {
	for i, w := range s.unread {
		if matches(s.Text[w.start:w.end]) {
			s.unread = slices.Delete(s.unread, i, i+1)
			return w.value, true
		}
	}
	return "", false
}

// ParseDuration converts a part of the line to a duration, or stops the test.
func (s *Step) ParseDuration(text string) time.Duration {
	s.t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		s.Fatalf("%q is not a duration", text)
	}
	return d
}

// ParseInt converts a part of the line to an integer, or stops the test.
func (s *Step) ParseInt(text string) int {
	s.t.Helper()
	n, err := strconv.Atoi(text)
	if err != nil {
		s.Fatalf("%q is not an integer", text)
	}
	return n
}

// ParseFloat converts a part of the line to a finite number, or stops the test.
func (s *Step) ParseFloat(text string) float64 {
	s.t.Helper()
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		s.Fatalf("%q is not a number", text)
	}
	return f
}
