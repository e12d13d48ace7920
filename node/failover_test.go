package node

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// R9 on real masters and their replicas.

var quickSync = redlocktest.Args("--repl-diskless-sync-delay", "0", "--repl-backlog-ttl", "1")

// The settings that a master behind Sentinel needs, and the longer quarantine.
func TestFailoverLag(t *testing.T) {
	t.Parallel()
	s := process(t)
	lag := func(s *subject, expected string) {
		c := s.client.Connect()
		defer c.Close(true)
		lag, err := failoverLag(t.Context(), c)
		err, permanent := explain(err)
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
	lag(s.another("user=locks password=secret"), `0s error permanent "NOPERM" "+config|get too"`)
}

// A master's data gets a new identity when a replica is attached or leaves. Nothing was
// forgotten, so the node goes on voting.
func TestGuardWhenAReplicaComesAndGoes(t *testing.T) {
	t.Parallel()
	master := process(t, quickSync).another("guard fencing")
	replica := master.beside("")
	master.do("vouch floor=7 -> granted")
	for _, change := range []func(){func() { replica.follow(master) }, func() { replica.do("REPLICAOF NO ONE") }} {
		old := master.expand("$id")
		change()
		want(t, "a new identity", eventually(func() bool { return master.expand("$id") != old }), true)
		master.do("acquire $new mine -> granted")
		master.do("GET redlock:epoch -> $id|60000|3|0|0|7")
	}
}

// A master followed another one and is a master again. It is the same process, but has
// the data of the other one, and may have forgotten its last grants. This must be noticed
// even if nobody looked until it had lost the identity of the other one.
func TestGuardAfterFailoverAndBack(t *testing.T) {
	t.Parallel()
	first := process(t, quickSync)
	second := first.beside("")
	first.another("guard fencing").do("vouch -> granted")
	second.follow(first)
	second.do("until replication master_link_status -> up")
	second.do("REPLICAOF NO ONE")
	first.do("acquire forgotten mine -> granted")
	first.follow(second)
	first.do("until replication master_link_status -> up")
	first.do("GET forgotten -> nil")
	first.do("REPLICAOF NO ONE")
	second.do("REPLICAOF NO ONE")
	second.another("guard fencing").do("acquire forgotten theirs -> unknown quarantine")
	first.do("until replication master_replid2 -> " + strings.Repeat("0", 40))
	first.another("guard fencing").do("acquire forgotten theirs -> unknown quarantine")
}

const behindSentinel = "guard fencing lag=3s"

// group is a master that votes, with two replicas. One is enough for it to take writes.
func group(t *testing.T) (master, first, second *subject) {
	master = process(t, redlocktest.Args("--repl-diskless-sync-delay", "0", "--min-replicas-to-write", "1")).another(behindSentinel)
	first, second = master.beside(""), master.beside("")
	first.follow(master)
	master.do("until replication min_slaves_good_slaves -> 1")
	master.do("vouch -> granted")
	second.follow(master) // one more than when it was admitted
	master.do("until replication min_slaves_good_slaves -> 2")
	master.do("acquire k mine -> granted")
	return master, first, second
}

// A backup is no replica, and one that comes back while its old connection is open is not another one.
func TestWhatCountsAsAReplica(t *testing.T) {
	t.Parallel()
	master, _, second := group(t)
	_, returns, _ := strings.Cut(second.server.Addr(), ":")
	for _, port := range []string{"0", returns} {
		c, err := net.Dial("tcp", master.server.Addr())
		want(t, "dial", err, nil)
		_, _ = fmt.Fprintf(c, "REPLCONF listening-port %s\r\n", port)
		_, _ = c.Read(make([]byte, 5)) // +OK
		_, _ = fmt.Fprint(c, "PSYNC ? -1\r\n")
		master.do("until replication connected_slaves -> 3")
		master.another(behindSentinel).do("acquire $new mine -> granted")
		_ = c.Close()
		master.do("until replication connected_slaves -> 2")
		master.do("acquire $new mine -> granted")
	}
}

// A master has lost sight of one of its two replicas, which may be a master by now. It
// grants and renews nothing until both keep up, but releases.
func TestReplicaOutOfSight(t *testing.T) {
	t.Parallel()
	const alone = ` -> unknown quarantine "lost sight of a replica"`
	master, first, second := group(t)
	for _, fault := range []struct{ lose, mend func() }{
		{func() { second.do("REPLICAOF NO ONE") }, func() { second.follow(master) }},
		{second.server.Pause, second.server.Resume},
	} {
		master.do("acquire held mine -> granted")
		fault.lose()
		master.do("until acquire other mine" + alone)
		master.another("guard fencing").do("acquire other theirs" + alone) // knows of no Sentinel, as redlock doctor
		master.do("extend k mine" + alone)
		master.do("resume k other old=mine" + alone)
		master.do("mark" + alone)
		master.another(behindSentinel).do("acquire other theirs" + alone)
		master.do("release held mine -> granted")
		fault.mend()
		master.do("until acquire other mine -> granted")
		master.do("extend k mine -> granted")
		master.do("told -> quarantine votes")
	}

	first.do("REPLICAOF NO ONE")
	master.do("until acquire gone mine" + alone)
	first.do("CONFIG SET min-replicas-to-write 0")
	master.lead(first) // Sentinel has promoted it, and the old master still runs
	master.do(`until acquire gone mine -> unknown quarantine "for another"`)

	old := master.another(behindSentinel)
	old.do("acquire gone mine" + alone)
	old.do("SET redlock:epoch $id|60000|3|9000000000000|60000|") // its clock was set back in a quarantine
	old.do("until acquire gone mine -> unknown new")
	old.do("acquire gone mine" + alone)
	old.do("epoch -> $id admitted=T..now")
	old.do("SET redlock:epoch $id|60000|3|0|0|1")
	old.do("DEL redlock:identity") // the operator says that it is gone for good
	old.do("acquire gone mine -> granted")
}

// After a fail-over, a host name or virtual address leads to the new master, while the
// old one still runs as a replica. The old connections must not be used again, although
// go-redis keeps them for as long as they work.
func TestNameMovesToTheNewMaster(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{"guard watching maxttl=2s", ""} {
		for _, busy := range []bool{true, false} {
			old := process(t).another(settings)
			promoted := old.beside("guard maxttl=2s")
			old.do("vouch -> granted")
			promoted.do("vouch -> granted")
			old.do("acquire $new mine ttl=1s -> granted")
			old.follow(promoted)
			if busy { // noticed before the name has moved
				old.do(`until acquire k mine ttl=1s -> unknown replica permanent unsent "left out"`)
			}
			old.lead(promoted)
			old.do("until acquire k mine ttl=1s -> granted")
		}
	}
}

// A master that was a replica for a moment is asked again at once, on a new connection.
func TestReplicaForAMoment(t *testing.T) {
	t.Parallel()
	s := process(t)
	s.do("acquire k mine -> granted")
	c := s.another("").client.Connect()
	defer c.Close(false)
	set := func() (answers bool) {
		results := make([]Result, 1)
		return answered(c.Do(deadline{t.Context(), time.Now().Add(ample)}, [][]any{{"SET", "k2", "x"}}, results)) || results[0].replied()
	}
	want(t, "the server sets", set(), true)
	s.do("demote")
	s.do(`acquire k2 mine -> unknown error permanent "READONLY"`)
	want(t, "the server refuses", set(), true)
	s.do("REPLICAOF NO ONE")
	s.do("acquire k3 mine -> granted")
	want(t, "the server answers", set(), false) // go-redis repeats the old answer, and sends nothing
}
