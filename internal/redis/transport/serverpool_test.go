package transport

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/testnode"
)

// lastingAction matches the actions of a scene that change a server in a way that serverPool does not undo.
var lastingAction = regexp.MustCompile(`\b(kill|restart|pause|demote|follow|evict|ACL|CONFIG SET|REPLICAOF)\b`)

// serverPool lends real servers to one scene after the other. To start a server takes longer than most scenes do.
type serverPool struct {
	// owner is the test with which the servers end.
	owner *testing.T
	idle  record[testnode.Node]
}

// process returns a node on a real server that has no keys, scripts, statistics or other clients.
func (p *serverPool) process(t *testing.T) *subject {
	t.Helper()
	first := subject{server: p.take(t)}
	t.Cleanup(func() {
		if !t.Failed() {
			p.idle.add(first.server)
		}
	})
	first.stage = newStage(t, false, []testnode.Option{testnode.Processes()})
	// The clients go first, so that no late command of the previous scene is executed after the flush.
	for _, command := range []string{"CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub", "FLUSHALL", "SCRIPT FLUSH", "CONFIG RESETSTAT"} {
		first.command(arguments(strings.Fields(command))...)
	}
	return first.another("")
}

// take returns an idle server, or starts one.
func (p *serverPool) take(t *testing.T) testnode.Node {
	if idle := p.idle.take(1); len(idle) > 0 {
		return idle[0]
	}
	return testnode.New(cleanedUpByOwner{T: t, owner: p.owner}, testnode.Processes())
}

// cleanedUpByOwner is a test that skips and fails by itself, but leaves its clean-up to a longer one.
type cleanedUpByOwner struct {
	*testing.T
	owner *testing.T
}

func (t cleanedUpByOwner) Cleanup(f func()) { t.owner.Cleanup(f) }
