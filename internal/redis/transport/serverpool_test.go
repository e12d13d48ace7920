package transport

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// irreversibleAction matches the actions that change a server in a way that serverPool does not undo.
var irreversibleAction = regexp.MustCompile(`\b(kill|restart|pause|demote|follow|evict|ACL|CONFIG SET|REPLICAOF)\b`)

// serverPool reuses real servers across scenarios, because starting a server takes longer than most scenarios.
type serverPool struct {
	// owner is the test whose cleanup stops the servers.
	owner *testing.T
	idle  recorder[testnode.Node]
}

// newFixture returns a node on a real server that has no keys, scripts, statistics or other clients.
func (p *serverPool) newFixture(t *testing.T) *nodeFixture {
	t.Helper()
	slowtest.SkipUnlessEnabledOrRace(t)
	first := nodeFixture{server: p.take(t)}
	t.Cleanup(func() {
		if !t.Failed() {
			p.idle.add(first.server)
		}
	})
	first.testEnv = newTestEnv(t, false, []testnode.Option{testnode.Processes()})
	// Disconnect clients first, so that no late command from the previous scenario runs after the flush.
	for _, command := range []string{"CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub", "FLUSHALL", "SCRIPT FLUSH", "CONFIG RESETSTAT"} {
		first.mustCommand(commandArgs(strings.Fields(command))...)
	}
	return first.newNode("")
}

// take returns an idle server, or starts one.
func (p *serverPool) take(t *testing.T) testnode.Node {
	if idle := p.idle.take(1); len(idle) > 0 {
		return idle[0]
	}
	return testnode.New(cleanedUpByOwner{T: t, owner: p.owner}, testnode.Processes())
}

// cleanedUpByOwner reports skips and failures to T, but registers cleanups with the longer-lived owner.
type cleanedUpByOwner struct {
	*testing.T
	owner *testing.T
}

func (t cleanedUpByOwner) Cleanup(f func()) { t.owner.Cleanup(f) }
