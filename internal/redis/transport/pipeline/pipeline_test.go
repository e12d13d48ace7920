package pipeline

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// The want column lists the encoded commands: "eval" carries the script source, "evalsha" only its hash, and "load" is
// a separate command that caches the script.
func TestWhichCommandsCarryTheirScript(t *testing.T) {
	poll := new(protocol.Poll{Key: "k"}.Request())
	handoff := new(protocol.Handoff{Key: "k", Value: "v"}.Request())
	release := new(protocol.Release{Key: "k", Value: "v"}.Request())
	force := new(protocol.Force{Key: "k"}.Request())
	sameKey := new(protocol.Inspect{Key: "k"}.Request())
	otherKey := new(protocol.Acquire{Key: "other"}.Request())
	tests := map[string]struct {
		requests          []*protocol.Request
		encoding          Encoding
		keysOnManyServers bool
		serverIsUnknown   bool
		serverHasScript   bool
		want              string
	}{
		"one of each":        {requests: []*protocol.Request{handoff, poll}, want: "eval eval"},
		"one shared command": {requests: []*protocol.Request{release, release}, want: "eval"},
		"several":            {requests: []*protocol.Request{handoff, poll, handoff, handoff}, want: "load evalsha eval evalsha evalsha"},
		"loaded before":      {requests: []*protocol.Request{handoff, handoff}, serverHasScript: true, want: "evalsha evalsha"},
		"many servers":       {requests: []*protocol.Request{handoff, handoff}, keysOnManyServers: true, want: "eval eval"},
		"unknown server":     {requests: []*protocol.Request{handoff, handoff}, serverIsUnknown: true, want: "eval eval"},
		"forced unlock":      {requests: []*protocol.Request{otherKey, sameKey, force}, want: "evalsha eval eval"},
		"retry":              {requests: []*protocol.Request{handoff, handoff}, encoding: Encoding{withSources: true}, want: "eval eval"},
	}
	for name, test := range tests {
		p := Pipeline[int]{KeysOnManyServers: test.keysOnManyServers, ServerIsUnknown: test.serverIsUnknown, LoadedScripts: new(LoadedScripts)}
		p.LoadedScripts.isLoaded[protocol.OpHandoff].Store(test.serverHasScript)
		p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
		p.Encode(entriesOf(test.requests...), test.encoding)
		var kinds []string
		for _, command := range p.commands {
			kinds = append(kinds, kindOfCommand(command))
		}
		assertEqual(t, name, strings.Join(kinds, " "), test.want)
	}
}

func TestArgumentBufferIsClearedAndReused(t *testing.T) {
	p := Pipeline[int]{ReusesWords: true, LoadedScripts: new(LoadedScripts)}
	p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	requests := []*protocol.Request{new(protocol.Release{Key: "k", Value: "v"}.Request())}
	p.Encode(entriesOf(requests...), Encoding{})
	firstWord := &p.commands[0][0]
	p.SplitResults()
	assertEqual(t, "first argument after the pipeline", *firstWord, nil)
	p.Encode(entriesOf(requests...), Encoding{})
	assertEqual(t, "address of the next command", &p.commands[0][0], firstWord)
}

// A handoff is never sent again, so nothing else would bring its script back after SCRIPT FLUSH.
func TestScriptSourceIsSentAgainAfterNoScript(t *testing.T) {
	p := Pipeline[int]{LoadedScripts: new(LoadedScripts)}
	p.LoadedScripts.isLoaded[protocol.OpHandoff].Store(true)
	p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	entries := entriesOf(new(protocol.Handoff{Key: "k", Value: "v"}.Request()))
	p.Encode(entries, Encoding{})
	p.commandResults[0].Err = errNoScript
	p.SplitResults()
	p.Encode(entries, Encoding{})
	assertEqual(t, "the next command", kindOfCommand(p.commands[0]), "eval")
}

func kindOfCommand(words []any) string {
	if _, isLoad := wire.ParseLoad(words); isLoad {
		return "load"
	}
	return words[0].(string)
}

// Two releases share one command, so its result must be a list of exactly two elements.
func TestResultOfTheWrongShapeIsAnErrorForEachRequest(t *testing.T) {
	t.Parallel()
	receipt := wire.NewReceipt()
	own := int64(receipt)
	for _, value := range []any{own, []any{own}, []any{own, int64(1), int64(1)}} {
		entries := entriesOf(releaseOf("a"), releaseOf("b"))
		entryGroup[int]{entries: entries, receipt: receipt}.splitResult(wire.Result{Value: value})
		for _, entry := range entries {
			assertEqual(t, fmt.Sprint(value), entry.Result, wire.Result{Err: nodeerror.ErrStrayReply})
		}
	}
}

func TestAdjacentRequestsShareACommandOnlyOnOneServer(t *testing.T) {
	for keysOnManyServers, replies := range map[bool][]wire.Result{
		false: {listOf(deleted, notFound)},
		true:  {listOf(deleted), listOf(notFound)},
	} {
		p := newPipeline()
		p.KeysOnManyServers = keysOnManyServers
		entries := entriesOf(releaseOf("a"), releaseOf("b"))
		encodeAndReply(t, p, entries, p.FirstEncoding(), replies...)
		assertEqual(t, "first result", entries[0].Result, deleted)
		assertEqual(t, "second result", entries[1].Result, notFound)
	}
}

func TestResultOfALoadCommandIsSkipped(t *testing.T) {
	p := newPipeline()
	handoff := new(protocol.Handoff{Key: "k", Value: "v"}.Request())
	entries := entriesOf(handoff, handoff)
	encodeAndReply(t, p, entries, p.FirstEncoding(), wire.Result{Value: "loaded"}, deleted, notFound)
	assertEqual(t, "first result", entries[0].Result, deleted)
	assertEqual(t, "second result", entries[1].Result, notFound)
	assertEqual(t, "script is loaded", p.LoadedScripts.isLoaded[protocol.OpHandoff].Load(), true)
}

// Without ReusesWords, a client may keep a command's arguments: encoding the next pipeline must not overwrite them.
func TestCommandsMayBeRetainedUnlessWordsAreReused(t *testing.T) {
	p := newPipeline()
	commands, _ := p.Encode(entriesOf(releaseOf("a")), p.FirstEncoding())
	retained := commands[0]
	want := fmt.Sprint(retained)
	p.SplitResults()
	p.Encode(entriesOf(releaseOf("b")), p.FirstEncoding())
	assertEqual(t, "retained command", fmt.Sprint(retained), want)
}

// A receipt is a command's last argument, which its script returns with the result. A reply without the right receipt
// may belong to another command, and becomes ErrStrayReply.
func TestResultCountsOnlyWithTheReceiptOfItsCommand(t *testing.T) {
	p := newPipeline()
	inspect := new(protocol.Inspect{Key: "k"}.Request())
	entries := entriesOf(inspect, inspect, inspect)
	commands, results := p.Encode(entries, p.FirstEncoding())
	firstReceipt := commands[0][len(commands[0])-1]
	results[0].Value = []any{firstReceipt, "result"}
	results[1].Value = []any{firstReceipt, "result"}
	results[2].Value = "result"
	p.SplitResults()

	stray := wire.Result{Err: nodeerror.ErrStrayReply}
	assertEqual(t, "own receipt", entries[0].Result, wire.Result{Value: "result"})
	assertEqual(t, "receipt of another command", entries[1].Result, stray)
	assertEqual(t, "no receipt", entries[2].Result, stray)
}

func TestErrorOfASharedCommandDeterminesTheNextEncoding(t *testing.T) {
	for err, want := range map[error]struct {
		next                        Encoding
		encodingFailure, unanswered bool
	}{
		errNoScript:  {next: Encoding{withSources: true}, encodingFailure: true},
		errWrongType: {next: Encoding{unshared: true}, encodingFailure: true},
		errLoading:   {},
		io.EOF:       {unanswered: true},
	} {
		t.Run(err.Error(), func(t *testing.T) {
			entries := entriesOf(releaseOf("a"), releaseOf("b"))
			encodeAndReply(t, newPipeline(), entries, Encoding{}, wire.Result{Err: err})
			assertEqual(t, "HasEncodingFailure", HasEncodingFailure(entries), want.encodingFailure)
			assertEqual(t, "IsUnanswered", entries[1].IsUnanswered(), want.unanswered)
			assertEqual(t, "NextEncoding", NextEncoding(Encoding{}, entries), want.next)

			// The caller resends until the encoding stops changing, so no option may be turned off again.
			final := Encoding{withSources: true, unshared: true}
			assertEqual(t, "NextEncoding after the final encoding", NextEncoding(final, entries), final)
		})
	}
}

func TestFirstReleaseIsSentByHashOnlyIfItIsAwaitedAndTheCacheIsWarm(t *testing.T) {
	awaited := releaseOf("a")
	awaited.AllowsDirectSend = true
	granted := wire.Result{Value: int64(1)}
	for name, test := range map[string]struct {
		acquireResults []wire.Result
		releases       []*protocol.Request
		want           string
	}{
		"warm cache":     {[]wire.Result{granted}, []*protocol.Request{awaited}, "evalsha"},
		"cold cache":     {[]wire.Result{noScript, granted}, []*protocol.Request{awaited}, "eval"},
		"new connection": {nil, []*protocol.Request{awaited}, "eval"},
		"not awaited":    {[]wire.Result{granted}, []*protocol.Request{releaseOf("b")}, "eval"},
		"shared command": {[]wire.Result{granted}, []*protocol.Request{awaited, releaseOf("b")}, "eval"},
	} {
		p := newPipeline()
		p.LoadedScripts = new(LoadedScripts)
		for _, result := range test.acquireResults {
			p.LoadedScripts.record(protocol.OpAcquire, result)
		}
		commands, _ := p.Encode(entriesOf(test.releases...), p.FirstEncoding())
		assertEqual(t, name, kindOfCommand(commands[0]), test.want)
	}
}
