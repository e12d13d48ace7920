package pipeline

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
)

// errorReply is an error that the server has sent, as opposed to a failure of the connection.
type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

const errNoScript = errorReply("NOSCRIPT No matching script")

func assertEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func entriesOf(requests ...*protocol.Request) (entries []Entry[int]) {
	for _, req := range requests {
		entries = append(entries, Entry[int]{Req: req})
	}
	return entries
}
