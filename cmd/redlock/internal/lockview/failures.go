package lockview

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/redlock"
)

// CheckPrefixAdvice is for a user who may have omitted --prefix, and so has named the wrong key.
const CheckPrefixAdvice = "if your application uses a key prefix, pass it with --prefix"

const (
	wrongTypeAdvice = "the key has another Redis type, so it is application data or a lock of another library, " +
		"such as Symfony or Redisson; " + CheckPrefixAdvice
	deniedKeyAdvice = "the ACL denies access to a key: check that --prefix and --namespace match the key patterns of the ACL user"
)

var (
	// errorCode matches the first word of a server's error, unless that is the uninformative ERR.
	errorCode = regexp.MustCompile(`^[A-Z]{4,}\b|^OOM\b`)
	// deniedKey matches how Redis and Valkey refuse access to a key, as opposed to a command or a channel.
	deniedKey = regexp.MustCompile(`^NOPERM .* to access .*\bkeys?\b`)
)

// Failures are the errors of the nodes that could not be read. A node that replied with an error is running, so the
// output must not call it unresponsive.
type Failures []error

// FailuresIn returns the errors of all nodes that an error of the library names.
func FailuresIn(err error) Failures {
	var failures Failures
	for _, nodeErr := range connect.AllNodeErrors(err) {
		failures = append(failures, nodeErr)
	}
	return failures
}

// Describe returns a clause such as "1 node did not respond and 2 nodes replied with WRONGTYPE".
func (f Failures) Describe() string {
	replies := f.replies()
	var clauses cli.Clauses
	clauses.AddIf(len(f) > len(replies), "%s did not respond", display.Plural(len(f)-len(replies), "node"))
	clauses.AddIf(len(replies) > 0, "%s replied with %s", display.Plural(len(replies), "node"), commonCode(replies))
	return strings.Join(clauses, " and ")
}

// advice says what to check if a node has refused the lock's key. It returns "" for all other failures.
func (f Failures) advice() string {
	for _, reply := range f.replies() {
		switch {
		case strings.HasPrefix(reply, "WRONGTYPE"):
			return wrongTypeAdvice
		case deniedKey.MatchString(reply):
			return deniedKeyAdvice
		}
	}
	return ""
}

// printNote adds the advice to a page, if there is any. The library's advice is not enough, because a terminal
// truncates the errors in a table.
func (f Failures) printNote(page *display.Page) {
	if advice := f.advice(); advice != "" {
		page.Note(advice)
	}
}

// PrintAdvice prints the advice on a line of its own, if there is any. At the end of the long errors of the nodes,
// it would be overlooked.
func (f Failures) PrintAdvice(stderr io.Writer) {
	if advice := f.advice(); advice != "" {
		fmt.Fprintln(stderr, "redlock: "+advice)
	}
}

// Fail is [cli.Streams.Fail], followed by the advice for the node errors in err.
func Fail(streams cli.Streams, err error) int {
	status := streams.Fail(err)
	FailuresIn(err).PrintAdvice(streams.Stderr)
	return status
}

// replies returns the error text of each node that has replied.
func (f Failures) replies() []string {
	var replies []string
	for _, err := range f {
		if serverErr, ok := errors.AsType[nodeerror.ServerError](err); ok {
			replies = append(replies, serverErr.Error())
		} else if isRejectedHandshake(err) {
			replies = append(replies, connect.WithoutAddress(err).Error())
		}
	}
	return replies
}

// isRejectedHandshake reports whether the library refuses a node because of what that node has replied.
func isRejectedHandshake(err error) bool {
	return errors.Is(err, nodeerror.ErrReplica) || errors.Is(err, redlock.ErrConfig) || errors.Is(err, redlock.ErrDuplicateNode)
}

// commonCode returns the error code with which all replies begin, or "an error" if there is none.
func commonCode(replies []string) string {
	var codes []string
	for _, reply := range replies {
		codes = append(codes, errorCode.FindString(reply))
	}
	codes = slices.Compact(codes)
	if len(codes) != 1 || codes[0] == "" {
		return "an error"
	}
	return codes[0]
}
