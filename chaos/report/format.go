package report

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// number groups digits by three.
func number(n int) string {
	s := strconv.Itoa(n)
	for at := len(s) - 3; at > 0 && s[at-1] != '-'; at -= 3 {
		s = s[:at] + "," + s[at:]
	}
	return s
}

// count is a number with its noun.
func count(n int, of string) string { return number(n) + " " + noun(n, of) }

func noun(n int, of string) string { return when(n == 1, of, of+"s") }

// when is one of two values.
func when[T any](so bool, then, otherwise T) T {
	if so {
		return then
	}
	return otherwise
}

// server is the name and the version of what a server says of itself, which has its build
// in it too: "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=…".
func server(says string) string {
	name, rest, found := strings.Cut(says, " server v=")
	version, _, _ := strings.Cut(rest, " ")
	return when(found, name+" "+version, says)
}

// span is a duration to three digits, for tables.
func span(d time.Duration) string {
	switch abs := d.Abs(); {
	case d == 0:
		return "0"
	case abs < time.Microsecond:
		return fmt.Sprintf("%d ns", d)
	case abs < time.Millisecond:
		return digits(float64(d)/1e3) + " µs"
	case abs < time.Second:
		return digits(float64(d)/1e6) + " ms"
	case abs < time.Minute:
		return digits(d.Seconds()) + " s"
	case abs < time.Hour:
		d = d.Round(time.Second)
		return fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second)
	}
	d = d.Round(time.Minute)
	return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
}

// digits is three of them, and no exponent.
func digits(f float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', 3, 64), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

// signed is a span with its sign, for clock offsets.
func signed(d time.Duration) string {
	return when(d > 0, "+", "") + strings.Replace(span(d), "-", "−", 1)
}

// percent of a part from 0 to 1. Only all is 100 %, and only nothing is 0 %.
func percent(part float64) string {
	s := strconv.FormatFloat(part*100, 'f', 1, 64)
	switch {
	case part < 1 && s == "100.0":
		return "> 99.9 %"
	case part > 0 && s == "0.0":
		return "< 0.1 %"
	}
	return strings.TrimSuffix(s, ".0") + " %"
}

// moment is a time since the run began, without needless digits.
func moment(t time.Duration) string {
	s := fmt.Sprintf("%d.%09d", t/time.Second, t%time.Second) // exact, as no float64 is
	return strings.TrimRight(strings.TrimRight(s, "0"), ".") + " s"
}

// between says a time from one to another exactly.
func between(from, to time.Duration) string {
	return fmt.Sprintf("%s to %s (%s)", moment(from), moment(to), to-from)
}

// those are the ones of a list of which something is so.
func those[T any](list []T, so func(T) bool) (some []T) {
	for _, x := range list {
		if so(x) {
			some = append(some, x)
		}
	}
	return some
}
