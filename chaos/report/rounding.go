package report

import (
	"regexp"
	"time"
)

// word matches the words of a finding's text. A lock name such as "jobs/1.2345s" is one word, so it is not mistaken
// for a duration.
var word = regexp.MustCompile(`[^\s"(+][^\s"]*[^\s"),:;.]`)

// roundTimes rounds the durations in a text to milliseconds. It keeps more digits if two different times would look
// equal, as they would in a very short overlap of two holders.
func roundTimes(text string) string {
	for unit := time.Millisecond; unit > time.Nanosecond; unit /= 10 {
		if rounded, distinct := roundTimesTo(text, unit); distinct {
			return rounded
		}
	}
	return text
}

// roundTimesTo rounds the durations in a text, and reports whether different durations are still distinct.
func roundTimesTo(text string, unit time.Duration) (result string, distinct bool) {
	distinct = true
	originals := map[time.Duration]time.Duration{}
	result = word.ReplaceAllStringFunc(text, func(w string) string {
		exact, err := time.ParseDuration(w)
		if err != nil || exact.String() != w {
			return w
		}
		// Short durations keep three significant digits.
		rounded := exact.Round(min(unit, powerOfTenUpTo(exact.Abs()/100)))
		if other, seen := originals[rounded]; seen && other != exact {
			distinct = false
		}
		originals[rounded] = exact
		return rounded.String()
	})
	return result, distinct
}

// powerOfTenUpTo returns the largest power of ten that does not exceed limit, and at least one nanosecond.
func powerOfTenUpTo(limit time.Duration) time.Duration {
	power := time.Nanosecond
	for power <= limit/10 {
		power *= 10
	}
	return power
}

// Moment formats a time in whole milliseconds, or more precisely if the drawing shows less than 100 ms.
func (d *drawing) Moment(t time.Duration) string {
	unit := min(time.Millisecond, powerOfTenUpTo((d.To-d.From)/100))
	return formatTime(t.Round(unit))
}
