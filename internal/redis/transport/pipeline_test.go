package transport

import (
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
		how               encoding
		keysOnManyServers bool
		serverHasPass     bool
		want              string
	}{
		"one of each":        {requests: []*protocol.Request{pass, poll}, want: "eval eval"},
		"one shared command": {requests: []*protocol.Request{release, release}, want: "eval"},
		"several":            {requests: []*protocol.Request{pass, poll, pass, pass}, want: "load evalsha eval evalsha evalsha"},
		"loaded before":      {requests: []*protocol.Request{pass, pass}, serverHasPass: true, want: "evalsha evalsha"},
		"many servers":       {requests: []*protocol.Request{pass, pass}, keysOnManyServers: true, want: "eval eval"},
		"forced unlock":      {requests: []*protocol.Request{otherKey, sameKey, force}, want: "evalsha eval eval"},
		"second try":         {requests: []*protocol.Request{pass, pass}, how: encoding{withSources: true}, want: "eval eval"},
	}
	for name, test := range tests {
		p := pipeline{keysOnManyServers: test.keysOnManyServers, loadedScripts: new(loadedScripts)}
		p.loadedScripts[protocol.OpPass].Store(test.serverHasPass)
		p.encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
		p.encode(sentCallsOf(test.requests...), test.how)
		var kinds []string
		for _, command := range p.commands {
			kinds = append(kinds, kindOfCommand(command))
		}
		want(t, name, strings.Join(kinds, " "), test.want)
	}
}

func TestReusedWordsServeTheNextPipeline(t *testing.T) {
	p := pipeline{reusesWords: true, loadedScripts: new(loadedScripts)}
	p.encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	requests := []*protocol.Request{new(protocol.Release{Key: "k", Value: "v"}.Request())}
	p.encode(sentCallsOf(requests...), encoding{})
	firstWord := &p.commands[0][0]
	p.splitResults()
	want(t, "the word after its pipeline", *firstWord, nil)
	p.encode(sentCallsOf(requests...), encoding{})
	want(t, "the place of the next command", &p.commands[0][0], firstWord)
}

// A hand-over is never sent again, so nothing else would bring its script back after SCRIPT FLUSH.
func TestScriptIsCarriedAgainAfterTheServerHasLackedIt(t *testing.T) {
	p := pipeline{loadedScripts: new(loadedScripts)}
	p.loadedScripts[protocol.OpPass].Store(true)
	p.encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
	calls := sentCallsOf(new(protocol.Pass{Key: "k", Value: "v"}.Request()))
	p.encode(calls, encoding{})
	p.commandResults[0].Err = errNoScript
	p.splitResults()
	p.encode(calls, encoding{})
	want(t, "the next command", kindOfCommand(p.commands[0]), "eval")
}

func sentCallsOf(requests ...*protocol.Request) (calls []sentCall) {
	for _, req := range requests {
		calls = append(calls, sentCall{req: req})
	}
	return calls
}

func kindOfCommand(words []any) string {
	if _, isLoad := wire.ParseLoad(words); isLoad {
		return "load"
	}
	return words[0].(string)
}
