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

// These tests cover R9 on real masters and their replicas. See also testdata/failover.txt.

// The witness guard is the restart guard for servers whose scripts cannot call INFO. With this guard, a master behind
// Sentinel needs nonzero min-replicas-to-write and min-replicas-max-lag, which are the two numbers in each map key. The
// failover lag, which extends the quarantine, is the latter plus 2 s.
func TestFailoverLag(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	requireLag := func(f *nodeFixture, expected string) {
		c := f.client.Connect()
		defer c.Close(true /* reusable */)
		lag, err := servercheck.FailoverLag(t.Context(), c)
		err, permanent := nodeerror.Explain(err)
		got := outcomeOfValue(lag)
		got.addError(err)
		got.addIf(permanent, "permanent")
		f.requireOutcome("lag", got, expected)
	}
	const refused = "0s config permanent"
	for settings, expected := range map[string]string{"0 10": refused, "1 0": refused, "1 7": "9s", "2 10": "12s"} {
		f.run("CONFIG SET min-replicas-to-write " + strings.Replace(settings, " ", " min-replicas-max-lag ", 1))
		requireLag(f, expected)
	}
	f.run("ACL SETUSER locks on >secret ~* +@all -config")
	requireLag(f.newNode("user=locks password=secret"), `0s error permanent "NOPERM" "also needs +config|get"`)
}

// A backup client (port 0) is not a replica, and a replica that reconnects while its old connection is open counts only
// once. The replica count in redlock:identity therefore stays at 2.
func TestBackupsAndReconnectsDoNotCountAsReplicas(t *testing.T) {
	t.Parallel()
	const behindSentinel = "guard fencing sentinel"
	master := newRealFixture(t, testnode.Args("--repl-diskless-sync-delay", "0", "--min-replicas-to-write", "1")).newNode(behindSentinel)
	replica := master.newNodeOnNewServer("")
	replica.replicateFrom(master)
	master.newNodeOnNewServer("").replicateFrom(master)
	master.run("until replication min_slaves_good_slaves -> 2")
	master.run("vouch -> granted")
	master.run("until acquire k mine -> granted")
	_, replicaPort, _ := strings.Cut(replica.server.Addr(), ":")
	for _, port := range []string{"0", replicaPort} {
		c, err := net.Dial("tcp", master.server.Addr())
		require.NoError(t, err)
		_, _ = fmt.Fprintf(c, "REPLCONF listening-port %s\r\n", port)
		_, _ = c.Read(make([]byte, 5)) // +OK
		_, _ = fmt.Fprint(c, "PSYNC ? -1\r\n")
		master.run("until replication connected_slaves -> 3")
		master.newNode(behindSentinel).run("acquire $new mine -> granted")
		_ = c.Close()
		master.run("until replication connected_slaves -> 2")
		master.run("GET redlock:identity -> $id|2|3500")
	}
}

// The READONLY error closes the connection. The next request succeeds on a new one.
func TestBrieflyDemotedMasterIsUsableImmediately(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	f.run("acquire k mine -> granted")
	f.run("demote")
	f.run(`acquire k2 mine -> unknown error "READONLY"`)
	f.run("REPLICAOF NO ONE")
	f.network.dials.drain()
	f.run("acquire k3 mine -> granted")
	require.Equal(t, "new connections", len(f.network.dials.drain()), 1)
}
