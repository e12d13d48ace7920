package transport

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/testnode"
)

// hiddenCluster is a wrapper that userclient.Unwrap cannot unwrap, because it contains two clients.
type hiddenCluster struct {
	// UniversalClient is nil. It only supplies the methods that the test does not call.
	redis.UniversalClient
	current, previous *redis.ClusterClient
}

func (h hiddenCluster) Pipeline() redis.Pipeliner { return h.current.Pipeline() }

// A ClusterClient sends a command without keys to an arbitrary master, so a separate command could load the script on
// the wrong one. Both resumes must succeed before the releases in their batch delete the old values.
func TestResumesFindTheirScriptOnAHiddenCluster(t *testing.T) {
	t.Parallel()
	a := newRealFixture(t, testnode.Args("--cluster-enabled", "yes"))
	b := a.newNodeOnNewServer("")
	formCluster(a, b)
	a.run("until inspect bar -> refused")
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{a.server.Addr(), b.server.Addr()}})
	defer client.Close()

	f := a.newNode("").replaceNode(hiddenCluster{current: client, previous: client}, "")
	a.run("load release")
	b.run("load release")
	f.run("acquire foo old -> granted")
	f.run("acquire bar old -> granted")
	f.run("+ resume foo new old=old -> granted")
	f.run("+ resume bar new old=old -> granted")
	f.run("+ release foo old")
	f.run("+ inspect foo") // Neighbouring releases would share a command.
	f.run("release bar old")
	b.run("GET foo -> new")
	a.run("GET bar -> new")
}
