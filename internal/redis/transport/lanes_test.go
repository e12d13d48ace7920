package transport

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/test/require"
)

// A lane is an extra client that the Router opens after a timeout behind a proxy. It must eventually be closed even
// while the Router is suspended by Rest. Otherwise the sweep timer would keep the Router from being garbage collected.
func TestRestingRouterClosesItsLanes(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		r := NewRouter(goredis.New(f.appClient, f.options.Timeout, 0), nodeapi.Options{Timeout: f.options.Timeout})
		defer r.Close()
		r.facts.AssumeProxy()
		r.recordSilence()
		f.run("pause")
		// The Node's own timer ends with the shortest TTL, because the circuit is open by then.
		for _, ttl := range []time.Duration{2 * time.Second, time.Minute, time.Minute, time.Minute} {
			acquire := f.parseRequest(splitWords("acquire k " + ttl.String()))
			acquire.TTL = ttl
			r.Send(acquire, func(protocol.Reply) {})
			f.run("sleep 200ms")
		}
		f.run("sleep 5s")
		for !r.Rest(func() {}) {
			f.run("sleep 7ms")
		}
		require.Equal(f.t, "lanes when Rest succeeds", len(r.shardNodes()), 1)
		f.run("sleep 10m")
		require.Equal(f.t, "lanes after 10 minutes", len(r.shardNodes()), 0)
		f.run("continue")
	})
}

// While lanes are in use, they get the requests, so only they can notice that the proxy is still unresponsive.
func TestSilenceOnALaneProlongsTheUseOfLanes(t *testing.T) {
	t.Parallel()
	runSimulated(t, func(f *nodeFixture) {
		options := nodeapi.Options{Timeout: f.options.Timeout, Rules: protocol.Rules{BestEffort: true}}
		r := NewRouter(goredis.New(f.appClient, f.options.Timeout, 0), options)
		defer r.Close()
		r.facts.AssumeProxy()
		r.recordSilence()
		firstEnd := *r.lanesEndAt.Load()
		f.run("pause")
		r.Send(f.parseRequest(splitWords("acquire k mine")), func(protocol.Reply) {})
		f.run("sleep 1s")
		require.Equal(f.t, "prolonged", r.lanesEndAt.Load().After(firstEnd), true)
		f.run("continue")
	})
}
