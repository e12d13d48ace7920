package nodeerror

import (
	"errors"
	"regexp"
)

// unknownLoginCommand matches how a server or a proxy refuses AUTH or HELLO if it does not know them.
var unknownLoginCommand = regexp.MustCompile("(?i)(unknown|unsupported) command:? ['`\"]?(auth|hello)\\b['`\"]?")

// WithoutPassword cuts the arguments off the refusal of an unknown AUTH or HELLO. Redis repeats them, and one is the
// password. Any other error, and nil, is returned unchanged. [Explain] does this for every error that it gets.
//
// Replacing the password itself would not do: Redis shortens a long one, and a short one may be part of any name.
func WithoutPassword(err error) error {
	if err == nil {
		return nil
	}
	if reply, isReply := errors.AsType[ServerError](err); isReply {
		if text, wasCut := cutLoginArguments(reply.Error()); wasCut {
			return cutReply(text)
		}
		if _, wasCutBefore := reply.(cutReply); wasCutBefore {
			return err // What follows the reply is advice.
		}
	}
	if text, wasCut := cutLoginArguments(err.Error()); wasCut {
		return &cutError{text: text, whole: err}
	}
	return err
}

// cutLoginArguments drops all that follows the refused command. Redis does not escape the quotes in a password, so
// nothing shows where the arguments end.
func cutLoginArguments(text string) (before string, wasCut bool) {
	match := unknownLoginCommand.FindStringIndex(text)
	if match == nil {
		return text, false
	}
	end := match[1]
	return text[:end], end < len(text)
}

// cutReply is the beginning of a ServerError.
type cutReply string

func (r cutReply) Error() string { return string(r) }
func (cutReply) RedisError()     {}

// cutError is the beginning of an error that quotes a reply, as that of a hook may. It has no method Unwrap, because
// error trackers record the text of each wrapped error.
type cutError struct {
	text  string
	whole error
}

func (e *cutError) Error() string        { return e.text }
func (e *cutError) Is(target error) bool { return errors.Is(e.whole, target) }
func (e *cutError) As(target any) bool   { return errors.As(e.whole, target) }
