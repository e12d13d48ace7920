package transport

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/testnode"
)

// hiddenCluster is a wrapper in which goredis.Unwrap cannot find the client, because it has two.
type hiddenCluster struct {
	// UniversalClient is nil. It stands for the methods that the test does not need.
	redis.UniversalClient
	current, previous *redis.ClusterClient
}

func (h hiddenCluster) Pipeline() redis.Pipeliner { return h.current.Pipeline() }

// A ClusterClient sends a command without keys to any master, which need not be the one that needs the script.
func TestResumesFindTheirScriptOnAHiddenCluster(t *testing.T) {
	t.Parallel()
	a := process(t, testnode.Args("--cluster-enabled", "yes"))
	b := a.beside("")
	formCluster(a, b)
	a.do("until inspect bar -> refused")
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{a.server.Addr(), b.server.Addr()}})
	defer client.Close()

	s := a.another("").of(hiddenCluster{current: client, previous: client}, "")
	a.do("load release")
	b.do("load release")
	s.do("acquire foo old -> granted")
	s.do("acquire bar old -> granted")
	s.do("+ resume foo new old=old -> granted")
	s.do("+ resume bar new old=old -> granted")
	s.do("+ release foo old")
	s.do("+ inspect foo") // Neighbouring releases would share a command.
	s.do("release bar old")
	b.do("GET foo -> new")
	a.do("GET bar -> new")
}
