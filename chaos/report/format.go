package report

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// number formats n with thousands separators.
func number(n int) string {
	s := strconv.Itoa(n)
	for at := len(s) - 3; at > 0 && s[at-1] != '-'; at -= 3 {
		s = s[:at] + "," + s[at:]
	}
	return s
}

// count formats a number followed by a noun in the singular or plural.
func count(n int, of string) string { return number(n) + " " + noun(n, of) }

func noun(n int, of string) string { return ifElse(n == 1, of, of+"s") }

// ifElse returns then if the condition is true, and otherwise its last argument.
func ifElse[T any](condition bool, then, otherwise T) T {
	if condition {
		return then
	}
	return otherwise
}

// formatServerVersion extracts the name and the version from a server's version line, such as "Redis server v=7.0.15
// sha=00000000:0 malloc=jemalloc-5.3.0 bits=64 build=…".
func formatServerVersion(versionLine string) string {
	name, rest, found := strings.Cut(versionLine, " server v=")
	version, _, _ := strings.Cut(rest, " ")
	return ifElse(found, name+" "+version, versionLine)
}

// formatDuration formats a duration for tables, with about three significant digits.
func formatDuration(d time.Duration) string {
	switch abs := d.Abs(); {
	case d == 0:
		return "0"
	case abs < time.Microsecond:
		return fmt.Sprintf("%d ns", d)
	case abs < time.Millisecond:
		return threeDigits(float64(d)/1e3) + " µs"
	case abs < time.Second:
		return threeDigits(float64(d)/1e6) + " ms"
	case abs < time.Minute:
		return threeDigits(d.Seconds()) + " s"
	case abs < time.Hour:
		d = d.Round(time.Second)
		return fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second)
	}
	d = d.Round(time.Minute)
	return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
}

// threeDigits formats f with three significant digits and no exponent.
func threeDigits(f float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', 3, 64), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

// formatSignedDuration is like formatDuration, but also writes a plus sign, as clock offsets need.
func formatSignedDuration(d time.Duration) string {
	return ifElse(d > 0, "+", "") + strings.Replace(formatDuration(d), "-", "−", 1)
}

// percent formats a fraction from 0 to 1 as a percentage. It never rounds up to 100 % or down to 0 %.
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

// formatTime formats a time since the run began in seconds, without trailing zeros.
func formatTime(t time.Duration) string {
	// Integer arithmetic keeps every nanosecond, whereas a float64 would round.
	s := fmt.Sprintf("%d.%09d", t/time.Second, t%time.Second)
	return strings.TrimRight(strings.TrimRight(s, "0"), ".") + " s"
}

// formatInterval formats the exact start, end and length of an interval.
func formatInterval(from, to time.Duration) string {
	return fmt.Sprintf("%s to %s (%s)", formatTime(from), formatTime(to), to-from)
}

// filter returns a new slice with the elements for which keep is true.
func filter[T any](list []T, keep func(T) bool) (kept []T) {
	for _, x := range list {
		if keep(x) {
			kept = append(kept, x)
		}
	}
	return kept
}
