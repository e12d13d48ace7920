package address

import (
	"net"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/test/nodns"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestLockerClientKeepsItsSentinelsUntilClose(t *testing.T) {
	t.Parallel()
	host, port, _ := net.SplitHostPort(startServer(t, func(net.Conn) {}))
	a := newFakeSentinel(t, sentinelView{id: "a", master: host, port: port})
	client := mustSentinelAddress(t, "", a).NewLockerClient(hangTimeout)
	for range 2 {
		conn, err := client.Options().Dialer(t.Context(), "tcp", "")
		require.NoError(t, err)
		_ = conn.Close()
	}
	require.Equal(t, "master queries", a.masterQueries.Load(), int64(2))
	require.Equal(t, "connections", a.accepted.Load(), int64(1))
	require.NoError(t, client.Close())
	require.Eventually(t, hangTimeout, "the connection is closed", func() bool { return len(a.connections()) == 0 })
	runtime.KeepAlive(client) // The garbage collector would close the connection too.
}

// A client that keeps idle connections would dial while its Dialer is still being replaced.
func TestPoolOptionsDoNotReachTheClients(t *testing.T) {
	t.Parallel()
	server := startServer(t, func(net.Conn) {})
	for _, form := range []string{"redis://" + server, "redis+sentinel://" + server + "/m", "redis+cluster://" + server} {
		addresses, errs := ParseList([]string{form + "?min_idle_conns=2&pipeline_min_idle_conns=2&max_active_conns=1"})
		require.Equal(t, "errors", len(errs), 0)
		client := Fleets(addresses)[0][0].NewLockerClient(hangTimeout)
		options := client.Options()
		require.Equal(t, form, [2]int{options.MinIdleConns, options.MaxActiveConns}, [2]int{})
		forPipelines := reflect.ValueOf(*options).FieldByName("PipelineMinIdleConns") // Older versions lack it.
		require.Equal(t, form+": idle connections for pipelines", forPipelines.IsValid() && !forPipelines.IsZero(), false)
		require.NoError(t, client.Close())
	}
}

func TestCreatingAClientSendsNoDNSQuery(t *testing.T) {
	for _, url := range []string{"redis://redis.invalid", "redis+sentinel://127.0.0.1:1/name"} {
		address, err := Parse(url)
		if err != nil {
			t.Fatal(err)
		}
		queries := nodns.CountQueries(func() { _ = address.NewLockerClient(time.Second).Close() })
		require.Equal(t, "DNS queries for "+url, queries, 0)
	}
}
