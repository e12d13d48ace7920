package pipeline

import (
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// errorReply is an error that the server has sent, as opposed to a failure of the connection.
type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

const (
	errNoScript     = errorReply("NOSCRIPT No matching script")
	errWrongType    = errorReply("WRONGTYPE Operation against a key holding the wrong kind of value")
	errNoPermission = errorReply("NOPERM No permissions to access a key")
	errLoading      = errorReply("LOADING Redis is loading the dataset in memory")
)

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

// These are the possible results of a release.
var (
	deleted   = wire.Result{Value: int64(1)}
	notFound  = wire.Result{Value: int64(0)}
	replyLost = wire.Result{Err: io.EOF}
	noScript  = wire.Result{Err: errNoScript}
)

func releaseOf(key string) *protocol.Request {
	return new(protocol.Release{Key: key, Value: "v"}.Request())
}

// newPipeline returns a Pipeline for a server that has cached the release script.
func newPipeline() *Pipeline[int] {
	p := &Pipeline[int]{LoadedScripts: new(LoadedScripts)}
	p.LoadedScripts.isLoaded[protocol.OpRelease].Store(true)
	p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	return p
}

// encodeAndReply encodes the entries, and answers each command with one of the replies.
func encodeAndReply(t *testing.T, p *Pipeline[int], entries []Entry[int], encoding Encoding, replies ...wire.Result) {
	t.Helper()
	commands, results := p.Encode(entries, encoding)
	if len(commands) != len(replies) {
		t.Fatalf("got %d commands, want %d", len(commands), len(replies))
	}
	for i, reply := range replies {
		results[i] = withReceipt(commands[i], reply)
	}
	p.SplitResults()
}

// withReceipt adds the receipt of a command to its result, as receipt.lua does unless all locks have the usual grant.
func withReceipt(command []any, result wire.Result) wire.Result {
	if _, isLoad := wire.ParseLoad(command); isLoad || result.Value == nil {
		return result
	}
	receipt := int64(wire.ReceiptOf(command))
	list, isList := result.Value.([]any)
	if !isList {
		return wire.Result{Value: []any{receipt, result.Value}}
	}
	var pairs []any
	for i, element := range list {
		pairs = append(pairs, []any{receipt - int64(i+1), element})
	}
	return wire.Result{Value: pairs}
}

// listOf returns the reply of a script that has one result for each lock.
func listOf(results ...wire.Result) wire.Result {
	var values []any
	for _, result := range results {
		values = append(values, result.Value)
	}
	return wire.Result{Value: values}
}
