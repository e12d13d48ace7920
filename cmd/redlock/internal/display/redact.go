package display

import (
	"cmp"
	"encoding/json"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumlock/redlock/internal/excerpt"
	"github.com/quorumlock/redlock/internal/redis/address"
)

// hidden replaces text that may contain a password.
const hidden = "[hidden]"

// redactingWriter replaces secrets in everything written to a stream. It matches only within a single Write call, so
// [Page] redacts text before truncating or wrapping it.
type redactingWriter struct {
	stream   io.Writer
	replacer *strings.Replacer
}

// Redacting returns a stream that hides the arguments that contain a password. A typo can turn an address into a flag
// value, a lock name, a file name or the command of exec.
func Redacting(stream io.Writer, args []string) io.Writer {
	return &redactingWriter{stream: stream, replacer: newRedactor(args, address.HasPassword)}
}

func (w *redactingWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.stream, w.replacer.Replace(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}

// redactFor returns a text as the stream would show it.
func redactFor(stream io.Writer, text string) string {
	if redacting, ok := stream.(*redactingWriter); ok {
		return redacting.replacer.Replace(text)
	}
	return text
}

var word = regexp.MustCompile(`\S+`)

// RedactRejected hides whatever may be a piece of an address in a message about arguments that were rejected. It is
// stricter than [Redacting], because the parser also quotes parts of arguments.
func RedactRejected(message string, args []string) string {
	message = newRedactor(args, address.MayBeFragment).Replace(message)
	return word.ReplaceAllStringFunc(message, func(text string) string {
		if address.MayBeFragment(text) {
			return hidden
		}
		return text
	})
}

// flagName matches a well-formed flag name, without a value accidentally joined to it.
var flagName = regexp.MustCompile(`^--[a-z-]+$`)

// secretParts returns what must be hidden of one argument. The parser cuts a flag at its first "=", even if that is
// inside a password.
func secretParts(arg string, isSecret func(string) bool) []string {
	if !isSecret(arg) {
		return nil
	}
	parts := []string{arg}
	flag, value, hasValue := strings.Cut(arg, "=")
	switch {
	case !hasValue, !strings.HasPrefix(arg, "--"):
	case !flagName.MatchString(flag):
		parts = append(parts, flag)
	case isSecret(value):
		parts = append(parts, value)
	}
	return parts
}

// newRedactor returns a replacer that hides the secret parts of the arguments.
func newRedactor(args []string, isSecret func(string) bool) *strings.Replacer {
	var secrets []string
	for _, arg := range args {
		for _, part := range secretParts(arg, isSecret) {
			secrets = append(secrets, spellings(part)...)
			// Advice to run a command repeats an argument between a shell's single quotes.
			secrets = append(secrets, spellings(strings.ReplaceAll(part, "'", `'\''`))...)
		}
	}
	// A replacer takes the first text that matches, and one secret may be the beginning of another.
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, secret := range secrets {
		pairs = append(pairs, secret, hidden)
	}
	return strings.NewReplacer(pairs...)
}

// spellings returns the forms in which the command prints a text.
func spellings(text string) []string {
	var encoded strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text)
	inJSON := PrintableJSON(strings.TrimSpace(encoded.String()))
	forms := []string{text, Printable(text), withoutQuotes(strconv.Quote(text)), withoutQuotes(inJSON)}
	// An error shows only the start of a long lock name, and the password may be in that part.
	if quoted, isTruncated := strings.CutSuffix(excerpt.Quote(text), "..."); isTruncated {
		forms = append(forms, withoutQuotes(quoted))
	}
	return forms
}

func withoutQuotes(quoted string) string { return quoted[1 : len(quoted)-1] }
