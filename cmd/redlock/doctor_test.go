package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// diagnosis is the JSON of doctor, as a program reads it.
type diagnosis struct {
	Verdict          string
	Text             string
	Usable           bool
	Voting, Majority int
	Findings         []struct {
		Severity string
		Nodes    []string
		Text     string
	}
	Nodes []struct {
		Node, State, Server, Version, User, Role string
		Reachable                                bool
		RunID                                    string  `json:"run_id"`
		RTT                                      float64 `json:"rtt_ms"`
		Offset                                   float64 `json:"clock_offset_ms"`
		Epoch                                    *struct {
			MaxTTL float64 `json:"max_ttl_ms"`
			Left   float64 `json:"quarantine_left_ms"`
			N      int     `json:"nodes"`
		}
		Missing []string `json:"missing_permissions"`
	}
}

// found says whether there is such a finding, on that node ("" for any).
func (d diagnosis) found(severity, node, pattern string) bool {
	for _, f := range d.Findings {
		if f.Severity == severity && (node == "" || strings.Contains(strings.Join(f.Nodes, " "), node)) && regexp.MustCompile(pattern).MatchString(f.Text) {
			return true
		}
	}
	return false
}

// diagnose runs doctor. A busy machine may be slow to answer, which is not what
// these tests are about.
func diagnose(t *testing.T, urls []string, status int, verdict string, args ...string) diagnosis {
	t.Helper()
	got, out, errs := inside(append([]string{"doctor", "--node-timeout", "10s", "--nodes", strings.Join(urls, ",")}, args...)...)
	if got != status || errs != "" {
		t.Errorf("exit status %d, want %d; stderr %q\n%s", got, status, errs, out)
	}
	d := decode[diagnosis](t, out)
	if d.Verdict != verdict {
		t.Errorf("verdict %q, want %q:\n%s", d.Verdict, verdict, out)
	}
	return d
}

func onServers(t *testing.T, n int, f func(t *testing.T, fleet *redlocktest.Fleet)) {
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		f(t, redlocktest.New(t, n))
	})
	t.Run("processes", func(t *testing.T) {
		redlocktest.RequireServer(t)
		t.Parallel()
		f(t, redlocktest.New(t, n, redlocktest.Processes()))
	})
}

// TestDoctor: the life of a fleet, from new to lost.
func TestDoctor(t *testing.T) {
	t.Parallel()
	onServers(t, 3, func(t *testing.T, fleet *redlocktest.Fleet) {
		d := diagnose(t, fleet.URLs(), exitOK, "new")
		if d.Usable || d.Voting != 0 || d.Majority != 2 || len(fleet.Keys("*")) != 0 {
			t.Errorf("%+v; keys %v", d, fleet.Keys("*"))
		}
		voting(t, fleet, slowTTL)
		d = diagnose(t, fleet.URLs(), exitOK, "ok", "--max-ttl", slowTTL.String())
		n := d.Nodes[2]
		if !d.Usable || d.Voting != 3 || n.Node != fleet.Node(2).Addr() || n.State != "votes" || !regexp.MustCompile(`^(Redis|Valkey) \d+\.\d+\.`).MatchString(n.Server+" "+n.Version) ||
			n.User != "default" || n.Role != "master" || len(n.RunID) != 40 || n.RTT <= 0 || n.Epoch == nil || n.Epoch.MaxTTL != 30000 || n.Epoch.N != 3 {
			t.Errorf("%+v", d)
		}
		if d = diagnose(t, fleet.URLs(), exitOK, "ok"); !d.found("note", "", "does not vote for 30s") {
			t.Errorf("%+v", d)
		}
		diagnose(t, fleet.URLs(), exitBroken, "failing", "--max-ttl", "1m")
		diagnose(t, fleet.URLs()[:2], exitBroken, "failing") // they are used as three

		fleet.Node(0).Kill()
		d = diagnose(t, fleet.URLs(), exitBroken, "degraded")
		if !d.found("problem", fleet.Node(0).Addr(), "refused") || d.Voting != 2 || d.Nodes[0].State != "unreachable" {
			t.Errorf("%+v", d)
		}
		if err := fleet.Node(0).RestartEmpty(); err != nil {
			t.Fatal(err)
		}
		d = diagnose(t, fleet.URLs(), exitOK, "ok, with warnings")
		if !d.found("warning", fleet.Node(0).Addr(), "is empty") || d.Nodes[0].State != "new" {
			t.Errorf("%+v", d)
		}
		k := holds(t, fleet, "a", "")
		eventually(t, "the quarantine has begun", func() bool { return len(fleet.Keys(node.EpochKey)[node.EpochKey]) == 3 })
		d = diagnose(t, fleet.URLs(), exitOK, "ok, with warnings")
		if !d.found("warning", fleet.Node(0).Addr(), "in quarantine") || d.Nodes[0].Epoch.Left <= 0 {
			t.Errorf("%+v", d)
		}
		_ = k.Unlock(context.Background())
		fleet.Node(1).Kill()
		d = diagnose(t, fleet.URLs(), exitBroken, "waiting")
		if d.Usable {
			t.Errorf("%+v", d)
		}
		fleet.Node(2).Kill()
		diagnose(t, fleet.URLs(), exitBroken, "failing")
	})
}

// TestDoctorBalancer: one address of several masters, as a Kubernetes Service has. Each
// connection gets the next one.
func TestDoctorBalancer(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	front, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = front.Close() })
	go func() {
		for i := 0; ; i++ {
			near, err := front.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", fleet.Node(i%3).Addr())
			if err != nil {
				_ = near.Close()
				continue
			}
			go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
			go func() { _, _ = io.Copy(near, far); _ = near.Close() }()
		}
	}()
	d := diagnose(t, []string{"redis://" + front.Addr().String()}, exitBroken, "failing")
	if !d.found("problem", front.Addr().String(), "leads to several masters.*Service for each") || d.Nodes[0].State != "unusable" {
		t.Errorf("%+v", d)
	}
}

// TestDoctorReads: nothing changes, not even where a lock would have begun a
// quarantine.
func TestDoctorReads(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Processes(), redlocktest.Persist(redlocktest.Always))
	l := library(t, fleet)
	if err := errors.Join(l.Bootstrap(t.Context()), l.Do(t.Context(), "a", func(context.Context, *redlock.Lock) error { return nil }), l.Close()); err != nil {
		t.Fatal(err) // and nobody is left who would notice a restart
	}
	for _, n := range fleet.Nodes()[:2] {
		if err := n.Restart(); err != nil {
			t.Fatal(err)
		}
	}
	backup, err := net.Dial("tcp", fleet.Node(2).Addr()) // as redis-cli --rdb makes one
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close()
	info := func() string { return fleet.Node(2).Client().Info(context.Background()).Val() }
	was := regexp.MustCompile(`master_replid:\w+`).FindString(info())
	_, _ = backup.Write([]byte("SYNC\r\n"))
	eventually(t, "it is made, and the data has a new identity", func() bool {
		return strings.Contains(info(), "rdb_changes_since_last_save:0") && !strings.Contains(info(), was)
	})
	writes := func() (all []string) {
		for _, n := range fleet.Nodes() {
			info := n.Client().Info(context.Background(), "persistence").Val()
			all = append(all, regexp.MustCompile(`rdb_changes_since_last_save:\d+`).FindString(info), n.Client().Get(context.Background(), node.EpochKey).Val(),
				fmt.Sprint(n.Client().DBSize(context.Background()).Val()))
		}
		return all
	}
	before := writes()
	d := diagnose(t, fleet.URLs(), exitBroken, "waiting")
	if !d.found("warning", fleet.Node(0).Addr(), "has restarted, or lost its data") || d.Nodes[0].State != "restarted" || d.Nodes[2].State != "votes" {
		t.Errorf("%+v", d)
	}
	if after := writes(); !reflect.DeepEqual(before, after) {
		t.Errorf("doctor has written:\n%q\n%q", before, after)
	}
}

func TestDoctorBrokenServers(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Processes(), redlocktest.Args("--requirepass", "hunter2"))
	ctx := context.Background()
	with := func(user, password string) (urls []string) {
		for _, url := range fleet.URLs() {
			urls = append(urls, strings.Replace(url, "redis://", "redis://"+user+":"+password+"@", 1))
		}
		return urls
	}
	do := func(i int, words ...any) {
		t.Helper()
		if err := fleet.Node(i).Client().Do(ctx, words...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	urls := with("", "hunter2")
	diagnose(t, urls, exitOK, "new")

	d := diagnose(t, []string{urls[0], with("", "wrong4711")[1], urls[2]}, exitBroken, "waiting")
	if !d.found("problem", fleet.Node(1).Addr(), "WRONGPASS.*check the user name and password") || d.Nodes[1].State != "unusable" || strings.Contains(fmt.Sprint(d), "wrong4711") {
		t.Errorf("%+v", d)
	}
	d = diagnose(t, fleet.URLs(), exitBroken, "failing")
	if !d.found("problem", fleet.Node(1).Addr(), "NOAUTH.*give the client a password") {
		t.Errorf("%+v", d)
	}

	same := strings.Replace(urls[0], "127.0.0.1", "localhost", 1)
	d = diagnose(t, []string{urls[0], same, urls[2]}, exitBroken, "failing")
	if !d.found("problem", "localhost", "is the same server as "+fleet.Node(0).Addr()) {
		t.Errorf("%+v", d)
	}

	do(0, "CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru")
	d = diagnose(t, urls, exitBroken, "waiting")
	if !d.found("problem", fleet.Node(0).Addr(), "evicts keys") {
		t.Errorf("%+v", d)
	}
	do(0, "CONFIG", "SET", "maxmemory", "0", "maxmemory-policy", "noeviction")

	for i := range 3 {
		do(i, append([]any{"ACL", "SETUSER", "least", "on", ">secret"}, anys("~lock:*", "~redlock:*", "&redlock:*", "+info", "+eval", "+evalsha",
			"+set", "+get", "+del", "+pttl", "+pexpire", "+time", "+zadd", "+zscore", "+zrevrange",
			"+zrangebyscore", "+zrem", "+exists", "+scan", "+publish", "+subscribe")...)...)
	}
	diagnose(t, with("least", "secret"), exitOK, "new", "--prefix", "lock:")
	if r := trip(ctx, with("least", "secret")[0], 10*time.Second); r.RTT <= 0 {
		t.Errorf("bench says of a node that answers a user with the least rights: %v", r)
	}
	d = diagnose(t, with("least", "secret"), exitBroken, "failing")
	if !d.found("problem", fleet.Node(2).Addr(), "user least may not use the keys of locks") {
		t.Errorf("%+v", d)
	}
	for _, right := range []string{"&redlock:*", "+publish", "+subscribe"} { // locks can be taken without
		for i := range 3 {
			if right == "&redlock:*" {
				do(i, "ACL", "SETUSER", "least", "resetchannels")
			} else {
				do(i, "ACL", "SETUSER", "least", "&redlock:*", "-"+right[1:])
			}
		}
		d = diagnose(t, with("least", "secret"), exitOK, "new", "--prefix", "lock:")
		if got := fmt.Sprint(d.Nodes[2].Missing); got != "["+right+"]" || !d.found("warning", "", "^waiters poll: ") {
			t.Errorf("without %s: %s: %+v", right, got, d)
		}
		for i := range 3 {
			do(i, "ACL", "SETUSER", "least", "&redlock:*", "+publish", "+subscribe")
		}
	}
	do(2, "ACL", "SETUSER", "least", "-zadd", "-pexpire", "-evalsha")
	d = diagnose(t, with("least", "secret"), exitBroken, "waiting", "--prefix", "lock:")
	if got := fmt.Sprint(d.Nodes[2].Missing); got != "[+evalsha +pexpire +zadd]" || !d.found("problem", fleet.Node(2).Addr(), `the user least .*\+zadd`) {
		t.Errorf("%s: %+v", got, d)
	}

	host, port, _ := strings.Cut(fleet.Node(0).Addr(), ":")
	do(1, "CONFIG", "SET", "masterauth", "hunter2")
	do(1, "REPLICAOF", host, port)
	d = diagnose(t, urls, exitBroken, "waiting")
	if !d.found("problem", fleet.Node(1).Addr(), "is a replica") {
		t.Errorf("%+v", d)
	}
	eventually(t, "the master knows its replica", func() bool {
		return strings.Contains(fleet.Node(0).Client().Info(ctx, "replication").Val(), "connected_slaves:1")
	})
	if d = diagnose(t, urls, exitBroken, "waiting"); !d.found("warning", fleet.Node(0).Addr(), "has a replica") {
		t.Errorf("%+v", d)
	}
}

func anys(words ...string) (all []any) {
	for _, w := range words {
		all = append(all, w)
	}
	return all
}

// TestDoctorClock: a clock that is a minute off is named.
func TestDoctorClock(t *testing.T) {
	redlocktest.RequireFaketime(t)
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Processes(), redlocktest.Faketime())
	voting(t, fleet, slowTTL)
	if err := fleet.Node(1).SetClock(time.Minute); err != nil {
		t.Fatal(err)
	}
	d := diagnose(t, fleet.URLs(), exitBroken, "degraded")
	if !d.found("problem", fleet.Node(1).Addr(), `its clock is (59\.\d|1m0(\.\d)?)s ahead`) || d.found("problem", fleet.Node(0).Addr(), "") {
		t.Errorf("%+v", d)
	}
	if off := d.Nodes[1].Offset; off < 50_000 || off > 70_000 {
		t.Errorf("offset %v ms", off)
	}
}

// TestDoctorSilent: a node that takes connections and answers nothing is bounded.
func TestDoctorSilent(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	fleet.Node(2).Pause()
	status, out, _ := command(t, environ(fleet), "doctor", "--node-timeout", "1s")
	d := decode[diagnosis](t, out)
	if status != exitBroken || !d.found("problem", fleet.Node(2).Addr(), "no answer within the node timeout") {
		t.Errorf("exit status %d:\n%s", status, out)
	}
	fleet.Node(2).Resume()
}

// TestDoctorTable is what a person sees.
func TestDoctorTable(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	fleet.Node(1).Kill()
	status, out, _ := command(t, environ(fleet), "doctor", "--table", "--node-timeout", "10s")
	if status != exitBroken {
		t.Errorf("exit status %d", status)
	}
	wantAll(t, out, `^     NODE +STATE +SERVER +RTT +CLOCK +DISK$`, `^  1  127\.0\.0\.1:\d+  votes  Redis 7\.0\.15  \S+ +same`,
		`^  2  127\.0\.0\.1:\d+  unreachable$`, `^  problem  127\.0\.0\.1:\d+: .*refused$`,
		`^  degraded  locks can be taken, but not all is well: 2 of 3 nodes vote, 2 must, 0 more may fail$`)
	if strings.Contains(out, "\x1b") {
		t.Errorf("escape sequences in a pipe:\n%q", out)
	}
}
