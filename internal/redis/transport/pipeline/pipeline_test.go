package pipeline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

func TestWhichCommandsCarryTheirScript(t *testing.T) {
	poll := new(protocol.Poll{Key: "k"}.Request())
	pass := new(protocol.Pass{Key: "k", Value: "v"}.Request())
	release := new(protocol.Release{Key: "k", Value: "v"}.Request())
	force := new(protocol.Force{Key: "k"}.Request())
	sameKey := new(protocol.Inspect{Key: "k"}.Request())
	otherKey := new(protocol.Acquire{Key: "other"}.Request())
	tests := map[string]struct {
		requests          []*protocol.Request
		encoding          Encoding
		keysOnManyServers bool
		serverIsUnknown   bool
		serverHasPass     bool
		want              string
	}{
		"one of each":        {requests: []*protocol.Request{pass, poll}, want: "eval eval"},
		"one shared command": {requests: []*protocol.Request{release, release}, want: "eval"},
		"several":            {requests: []*protocol.Request{pass, poll, pass, pass}, want: "load evalsha eval evalsha evalsha"},
		"loaded before":      {requests: []*protocol.Request{pass, pass}, serverHasPass: true, want: "evalsha evalsha"},
		"many servers":       {requests: []*protocol.Request{pass, pass}, keysOnManyServers: true, want: "eval eval"},
		"unknown server":     {requests: []*protocol.Request{pass, pass}, serverIsUnknown: true, want: "eval eval"},
		"forced unlock":      {requests: []*protocol.Request{otherKey, sameKey, force}, want: "evalsha eval eval"},
		"second try":         {requests: []*protocol.Request{pass, pass}, encoding: Encoding{withSources: true}, want: "eval eval"},
	}
	for name, test := range tests {
		p := Pipeline[int]{KeysOnManyServers: test.keysOnManyServers, ServerIsUnknown: test.serverIsUnknown, LoadedScripts: new(LoadedScripts)}
		p.LoadedScripts[protocol.OpPass].Store(test.serverHasPass)
		p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
		p.Encode(entriesOf(test.requests...), test.encoding)
		var kinds []string
		for _, command := range p.commands {
			kinds = append(kinds, kindOfCommand(command))
		}
		assertEqual(t, name, strings.Join(kinds, " "), test.want)
	}
}

func TestReusedWordsServeTheNextPipeline(t *testing.T) {
	p := Pipeline[int]{ReusesWords: true, LoadedScripts: new(LoadedScripts)}
	p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	requests := []*protocol.Request{new(protocol.Release{Key: "k", Value: "v"}.Request())}
	p.Encode(entriesOf(requests...), Encoding{})
	firstWord := &p.commands[0][0]
	p.SplitResults()
	assertEqual(t, "the word after its pipeline", *firstWord, nil)
	p.Encode(entriesOf(requests...), Encoding{})
	assertEqual(t, "the place of the next command", &p.commands[0][0], firstWord)
}

// A handoff is never sent again, so nothing else would bring its script back after SCRIPT FLUSH.
func TestScriptIsCarriedAgainAfterTheServerHasLackedIt(t *testing.T) {
	p := Pipeline[int]{LoadedScripts: new(LoadedScripts)}
	p.LoadedScripts[protocol.OpPass].Store(true)
	p.Encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	entries := entriesOf(new(protocol.Pass{Key: "k", Value: "v"}.Request()))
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

func TestResultOfTheWrongShapeIsAnErrorForEachRequest(t *testing.T) {
	t.Parallel()
	req := protocol.Release{Key: "k", Value: "mine"}.Request()
	for _, value := range []any{int64(1), []any{int64(1)}, []any{int64(1), int64(1), int64(1)}} {
		parts := entriesOf(&req, &req)
		entryGroup[int]{entries: parts}.splitResult(wire.Result{Value: value})
		for _, part := range parts {
			reply := wire.ParseReply(&req, part.Result, &protocol.Rules{})
			assertEqual(t, fmt.Sprint(value, ": ", reply.Err), strings.Contains(fmt.Sprint(reply.Err), fmt.Sprint("unexpected reply ", value)), true)
		}
	}
}
