package display

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// Duration formats a duration with two or three significant digits, such as "1.5ms" or "1.31s".
func Duration(d time.Duration) string {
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

// Number formats a number with a comma after every three digits, such as "1,234".
func Number(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", Number(n/1000), n%1000)
}

// Plural formats a number with a noun in the matching form, such as "1 node" or "2 nodes".
func Plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Number(n) + " " + noun
}

// Millis is a duration that appears in JSON as a number of milliseconds.
type Millis time.Duration

// MarshalJSON encodes the duration in milliseconds, with at most three decimal places.
func (m Millis) MarshalJSON() ([]byte, error) {
	ms := math.Round(float64(m)/float64(time.Microsecond)) / 1000
	return strconv.AppendFloat(nil, ms, 'f', -1, 64), nil
}
