package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/wire"
)

func TestOnlyTheFirstCommandCarriesItsScript(t *testing.T) {
	poll := new(protocol.Poll{Key: "k"}.Request())
	pass := new(protocol.Pass{Key: "k", Value: "v"}.Request())
	for keysOnManyServers, want := range map[bool]string{false: "[eval eval evalsha evalsha]", true: "[eval eval eval eval]"} {
		p := pipeline{keysOnManyServers: keysOnManyServers, loadedScripts: new(loadedScripts)}
		p.encoder.Configure(protocol.Rules{}, time.Second, wire.NoEviction)
		p.encode([]*protocol.Request{pass, poll, pass, poll}, encoding{})
		var names []string
		for _, command := range p.commands {
			names = append(names, fmt.Sprint(command[0]))
		}
		if fmt.Sprint(names) != want {
			t.Errorf("with keys on many servers %t: got %v, want %v", keysOnManyServers, names, want)
		}
	}
}
