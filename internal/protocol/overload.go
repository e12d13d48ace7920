package protocol

import (
	"fmt"
	"time"
)

// Overload is a Locker's notice to the other waiting Lockers that a call has missed its deadline (R13).
type Overload struct {
	// Limit is the time from the start of that call until its deadline.
	Limit time.Duration
	// Left is how much longer the overload is assumed to last.
	Left time.Duration
}

// overloadFormat is the text of an Overload. Both numbers are nanoseconds, and poll.lua recognizes the first word.
const overloadFormat = "overload:%d:%d"

// Text returns the notice for [Poll.Overload]. The nodes publish this text unchanged in a MessageOverload.
func (o Overload) Text() string { return fmt.Sprintf(overloadFormat, o.Limit, o.Left) }

// ParseOverload is the inverse of [Overload.Text]. ok is false for any other text.
func ParseOverload(text string) (o Overload, ok bool) {
	_, err := fmt.Sscanf(text, overloadFormat, &o.Limit, &o.Left)
	return o, err == nil
}
