package errs

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/internal/excerpt"
)

// maxQuotedNames limits the names in a message, because a multi-lock may have hundreds.
const maxQuotedNames = 3

// Subject says what a name in an error message identifies.
type Subject string

// These are the things that a call can acquire.
const (
	Lock      Subject = "lock"
	MultiLock Subject = "multi-lock"
	Semaphore Subject = "semaphore"
)

// Named adds names to the message of a result of [Detail]. It returns any other error unchanged, because
// applications may compare a bare sentinel such as ErrClosed with ==.
func Named(err error, subject Subject, name string, moreNames ...string) error {
	detailed, ok := err.(*detailedError)
	if !ok {
		return err
	}
	return &namedError{detailedError: detailed, subject: subject, name: name, moreNames: moreNames}
}

// NamesAnyOf reports whether err includes a result of [Named] for one of names. The names must be compared, because err
// may also include the cause of a cancelled context, which can be the error of an unrelated call.
func NamesAnyOf(err error, names []string) bool {
	named, ok := errors.AsType[*namedError](err)
	return ok && slices.Contains(names, named.name)
}

// namedError is formatted only on demand, because most callers of TryLock discard the message. It embeds the
// detailedError, so that Unwrap returns the same list with and without the names.
type namedError struct {
	*detailedError
	subject Subject

	// name is separate from moreNames to save an allocation for a single lock.
	name      string
	moreNames []string
}

// Error puts the names after the text of the sentinel. Log searches and the chaos checker rely on the message
// beginning with that text.
func (e *namedError) Error() string {
	sentinel, reasons, hasReasons := strings.Cut(TextWithoutPrefix(e.detailedError), ": ")
	text := fmt.Sprintf("redlock: %s (%s %s)", sentinel, e.subject, e.quoteNames())
	if hasReasons {
		text += ": " + reasons
	}
	return text
}

func (e *namedError) quoteNames() string {
	return excerpt.List(append([]string{e.name}, e.moreNames...), maxQuotedNames, excerpt.Quote)
}
