package transport

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// R9 on real masters and their replicas. See also testdata/failover.txt.

// The settings that a master behind Sentinel needs with the witness guard, and the longer quarantine.
func TestFailoverLag(t *testing.T) {
	t.Parallel()
	s := process(t)
	lag := func(s *subject, expected string) {
		c := s.client.Connect()
		defer c.Close(true)
		lag, err := servercheck.FailoverLag(t.Context(), c)
		err, permanent := nodeerror.Explain(err)
		got := listed(lag)
		got.fail(err)
		got.add(permanent, "permanent")
		s.expect("lag", got, expected)
	}
	const refused = "0s config permanent"
	for settings, expected := range map[string]string{"0 10": refused, "1 0": refused, "1 7": "9s", "2 10": "12s"} {
		s.do("CONFIG SET min-replicas-to-write " + strings.Replace(settings, " ", " min-replicas-max-lag ", 1))
		lag(s, expected)
	}
	s.do("ACL SETUSER locks on >secret ~* +@all -config")
	lag(s.another("user=locks password=secret"), `0s error permanent "NOPERM" "also needs +config|get"`)
}

// A backup is no replica, and one that comes back while its old connection is open is not another one.
func TestWhatCountsAsAReplica(t *testing.T) {
	t.Parallel()
	const behindSentinel = "guard fencing sentinel"
	master := process(t, testnode.Args("--repl-diskless-sync-delay", "0", "--min-replicas-to-write", "1")).another(behindSentinel)
	replica := master.beside("")
	replica.follow(master)
	master.beside("").follow(master)
	master.do("until replication min_slaves_good_slaves -> 2")
	master.do("vouch -> granted")
	master.do("until acquire k mine -> granted")
	_, returns, _ := strings.Cut(replica.server.Addr(), ":")
	for _, port := range []string{"0", returns} {
		c, err := net.Dial("tcp", master.server.Addr())
		require.Equal(t, "dial", err, nil)
		_, _ = fmt.Fprintf(c, "REPLCONF listening-port %s\r\n", port)
		_, _ = c.Read(make([]byte, 5)) // +OK
		_, _ = fmt.Fprint(c, "PSYNC ? -1\r\n")
		master.do("until replication connected_slaves -> 3")
		master.another(behindSentinel).do("acquire $new mine -> granted")
		_ = c.Close()
		master.do("until replication connected_slaves -> 2")
		master.do("GET redlock:identity -> $id|2|3500")
	}
}

// A master that was a replica for a moment is asked again at once, on a new connection.
func TestReplicaForAMoment(t *testing.T) {
	t.Parallel()
	s := process(t)
	s.do("acquire k mine -> granted")
	s.do("demote")
	s.do(`acquire k2 mine -> unknown error "READONLY"`)
	s.do("REPLICAOF NO ONE")
	s.wire.dials.drain()
	s.do("acquire k3 mine -> granted")
	require.Equal(t, "new connections", len(s.wire.dials.drain()), 1)
}
