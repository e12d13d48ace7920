package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// wellOff is a fleet of n nodes without a fault.
func wellOff(n int) *examination {
	e := &examination{timeout: brisk}
	for i := range n {
		on := false
		e.Nodes = append(e.Nodes, &sight{
			Node: fmt.Sprintf("n%d:6379", i+1), Reachable: true, Server: "Redis", Version: "7.0.15", Mode: "standalone", User: "default",
			Role: "master", RunID: fmt.Sprintf("run%d", i+1), Eviction: "noeviction", network: "tcp",
			timed: true, RTT: millis(time.Millisecond), ClockError: millis(2 * time.Millisecond),
			Epoch: &epochSight{MaxTTL: millis(10 * time.Second), N: n, Current: true, CaughtUp: true},
			Disk:  diskSight{AOF: &on, readAs: true},
		})
	}
	return e
}

func quarantine(s *sight, left time.Duration) {
	s.Epoch.CaughtUp, s.Epoch.Left = false, millis(left)
}

func withMaxTTL(d time.Duration) func(*examination) {
	return func(e *examination) {
		for _, s := range e.Nodes {
			s.Epoch.MaxTTL = millis(d)
		}
	}
}

// TestJudge: one change at a time, and what doctor makes of it.
func TestJudge(t *testing.T) {
	for _, c := range []struct {
		what    string
		n       int
		change  func(e *examination)
		verdict verdictWord
		want    string // among the findings and the text of the verdict
	}{
		{"nothing", 5, func(*examination) {}, allWell, `verdict: locks can be taken: 5 of 5 nodes vote, 3 must, 2 may fail`},
		{"one down", 5, func(e *examination) { e.Nodes[1].Reachable, e.Nodes[1].failed = false, errors.New("refused") }, degraded,
			`problem \[n2:6379\] refused`},
		{"majority down", 3, func(e *examination) {
			for _, s := range e.Nodes[:2] {
				s.Reachable, s.failed = false, errors.New("refused")
			}
		}, failing, `verdict: NO LOCK CAN BE TAKEN: 1 of 3 nodes vote, 2 must`},
		{"a replica", 3, func(e *examination) { e.Nodes[0].Role = "slave" }, degraded, `problem \[n1:6379\] is a replica`},
		{"replicas", 3, func(e *examination) { e.Nodes[0].Role, e.Nodes[1].Role = "slave", "slave" }, failing, `verdict: NO LOCK CAN BE TAKEN: 1 of 3`},
		{"a replicated master", 3, func(e *examination) { e.Nodes[0].Replicas = 1 }, warned, `warning \[n1:6379\] has a replica`},
		{"one twice", 3, func(e *examination) { e.Nodes[2].RunID = "run1" }, failing, `problem \[n3:6379\] is the same server as n1:6379 \(run_id run1\)`},
		{"a cluster", 3, func(e *examination) { e.Nodes[0].Mode = "cluster" }, degraded, `problem \[n1:6379\] is part of a Redis Cluster`},
		{"a cluster of Valkey", 3, func(e *examination) { e.Nodes[0].learn("valkey_version:8.1.0\r\nserver_mode:cluster\r\n") }, degraded, `problem \[n1:6379\] is part of a Redis Cluster`},
		{"old", 3, func(e *examination) { e.Nodes[0].Version = "6.0.16" }, degraded, `problem \[n1:6379\] Redis 6.0.16 is too old`},
		{"rather old", 3, func(e *examination) { e.Nodes[0].Version = "6.2.14" }, warned, `warning \[n1:6379\] Redis 6.2.14 is older`},
		{"Valkey", 3, func(e *examination) { e.Nodes[0].Server, e.Nodes[0].Version = "Valkey", "8.1.0" }, allWell, `1 may fail`},
		{"evicts", 3, func(e *examination) { e.Nodes[0].MaxMemory, e.Nodes[0].Eviction = 1<<20, "allkeys-lru" }, degraded,
			`problem \[n1:6379\] evicts keys .*\(maxmemory-policy allkeys-lru\).*`},
		{"would evict", 3, func(e *examination) { e.Nodes[0].Eviction = "volatile-ttl" }, warned, `warning \[n1:6379\] would evict`},
		{"almost full", 3, func(e *examination) { e.Nodes[0].MaxMemory, e.Nodes[0].UsedMemory = 1000, 950 }, warned, `nine tenths`},
		{"permissions", 3, func(e *examination) { e.Nodes[0].Missing = []string{"+zadd", "+time"} }, degraded,
			`problem \[n1:6379\] the user default .* \+zadd \+time`},
		{"rights to wait", 3, func(e *examination) {
			for _, s := range e.Nodes {
				s.Missing = []string{"&redlock:*", "+publish", "+subscribe"}
			}
		}, warned, `warning \[n1:6379 n2:6379 n3:6379\] waiters poll: .* &redlock:\* \+publish \+subscribe$`},
		{"rights to wait, and others", 3, func(e *examination) { e.Nodes[0].Missing = []string{"+zrem", "+publish"} }, degraded,
			`problem \[n1:6379\] the user default .* … \+zrem$`},
		{"keys", 3, func(e *examination) { e.Nodes[0].noKeys = true }, degraded, `may not use the keys of locks`},
		{"refuses", 3, func(e *examination) { e.Nodes[0].refusals = []error{errors.New("MISCONF no disk")} }, degraded, `problem \[n1:6379\] MISCONF no disk`},
		{"far", 3, func(e *examination) { e.Nodes[0].RTT = millis(130 * time.Millisecond) }, warned, `half of the node timeout of 250ms`},
		{"password", 3, func(e *examination) { e.Nodes[0].password = true }, warned, `password crosses the network`},
		{"password over TLS", 3, func(e *examination) { e.Nodes[0].password, e.Nodes[0].TLS = true, true }, allWell, ``},
		{"other N", 3, func(e *examination) { e.Nodes[0].Epoch.N = 5 }, failing, `as one of 5 nodes, and 3 are given`},
		{"a shorter MaxTTL asked", 3, func(e *examination) { e.maxTTL = time.Second }, degraded, `with a MaxTTL of 10s, not of 1s`},
		{"a longer one", 3, func(e *examination) { e.maxTTL = time.Minute }, failing, `not of 1m0s: .* redlock init --max-ttl 1m0s`},
		{"a restart lasts", 3, func(e *examination) { e.Nodes[0].Epoch.lag = 3 * time.Second }, allWell, `MaxTTL is 10s, .* does not vote for 13s\n.*the next node may be`},
		{"long", 3, withMaxTTL(time.Hour), allWell, `does not vote for 1h0m0s. If that is too long, .* redlock init --max-ttl 10s`},
		{"short", 3, withMaxTTL(time.Second), allWell, `does not vote for 10s. Clients with the default TTL are refused`},
		{"locks come back", 3, func(e *examination) { e.Nodes[0].Epoch.since = 5 * time.Second; e.Nodes[1].Epoch.since = time.Hour }, warned,
			`warning \[n3:6379\] votes again, and held locks are still coming back to it: for another 5.33s(.*\n)*.*do not restart or replace`},
		{"MaxTTLs", 3, func(e *examination) { e.Nodes[0].Epoch.MaxTTL = millis(time.Second) }, degraded, `problem \[n1:6379\] has a MaxTTL of 1s, and others have 10s: run redlock init`},
		{"long locks", 3, func(e *examination) { e.Nodes[0].Epoch.longest, e.Nodes[1].Epoch.longest = time.Minute, time.Minute }, warned,
			`warning \[n3:6379\] lacks the locks from before(.*\n)*.*does not vote for 1m0s(.*\n)*.*do not restart`},
		{"an old snapshot", 3, func(e *examination) {
			*e.Nodes[0].Epoch = epochSight{MaxTTL: millis(time.Second), N: 3, Current: true, wait: time.Second, since: 3 * time.Second}
		}, warned, `in quarantine, and votes in 6.00s`},
		{"new fleet", 3, func(e *examination) {
			for _, s := range e.Nodes {
				s.Epoch = nil
			}
		}, newFleet, `redlock init`},
		{"a new node", 3, func(e *examination) { e.Nodes[0].Epoch = nil }, warned, `warning \[n1:6379\] is empty, and the others are in use`},
		{"a restart", 3, func(e *examination) { e.Nodes[0].Epoch.Current = false }, warned, `its quarantine of 10s begins with the next lock`},
		{"a quarantine", 3, func(e *examination) { quarantine(e.Nodes[0], 4*time.Second) }, warned, `in quarantine, and votes in 4.00s`},
		{"catching up", 3, func(e *examination) { quarantine(e.Nodes[0], 0) }, warned, `3 of 3 nodes vote`},
		{"quarantines", 5, func(e *examination) {
			for i, s := range e.Nodes[:4] {
				quarantine(s, time.Duration(i+1)*time.Second)
			}
		}, waits, `verdict: no lock can be taken for another 2.00s.*1 of 5 nodes vote, 3 must`},
		{"restarts", 3, func(e *examination) { e.Nodes[0].Epoch.Current, e.Nodes[1].Epoch = false, nil }, waits, `verdict: no lock can be taken until a quarantine after`},
		{"clock a minute off", 3, func(e *examination) { e.Nodes[2].ClockOffset = millis(time.Minute) }, degraded, `problem \[n3:6379\] its clock is 1m0s ahead`},
		{"clock off", 3, func(e *examination) { e.Nodes[2].ClockOffset = -millis(5 * time.Second) }, warned, `warning \[n3:6379\] its clock is 5s behind`},
		{"clock off, seen badly", 3, func(e *examination) {
			e.Nodes[2].ClockOffset, e.Nodes[2].ClockError = millis(1500*time.Millisecond), millis(time.Second)
		}, allWell, ``},
		{"our clock", 3, func(e *examination) {
			for _, s := range e.Nodes {
				s.ClockOffset = millis(time.Minute)
			}
		}, warned, `warning \[\] the clock of this machine differs .*: they are 1m0s ahead`},
		{"even", 4, func(*examination) {}, warned, `warning \[\] 4 nodes bear the loss of 1, as 3 nodes do: use 3 or 5`},
		{"two", 2, func(*examination) {}, warned, `2 of 2 nodes must vote: none may fail`},
		{"one", 1, func(*examination) {}, warned, `1 of 1 nodes must vote`},
		{"one machine", 3, func(e *examination) { e.Nodes[1].Node = "n1:6380" }, warned, `warning \[n1:6379 n1:6380\] several nodes are on the host n1`},
		{"this machine", 3, func(e *examination) {
			for i, s := range e.Nodes {
				s.Node = fmt.Sprintf("127.0.0.1:%d", i)
			}
		}, allWell, ``},
		{"no disk", 3, func(*examination) {}, allWell, `note \[n1:6379 n2:6379 n3:6379\] keeps nothing on disk`},
		{"snapshots", 3, func(e *examination) { e.Nodes[0].Disk.Save = "3600 1" }, allWell, `note \[n1:6379\] keeps snapshots \(save 3600 1\)`},
		{"a log", 3, func(e *examination) { *e.Nodes[0].Disk.AOF, e.Nodes[0].Disk.Fsync = true, "everysec" }, allWell, `note \[n1:6379\] keeps a log \(aof everysec\)`},
		{"a safe log", 3, func(e *examination) { *e.Nodes[0].Disk.AOF, e.Nodes[0].Disk.Fsync = true, "always" }, allWell, `keeps every write`},
	} {
		e := wellOff(c.n)
		c.change(e)
		e.judge()
		var all []string
		for _, f := range e.Findings {
			all = append(all, fmt.Sprintf("%s %v %s", f.Severity, f.Nodes, f.Text))
		}
		all = append(all, "verdict: "+e.Text)
		if e.Verdict != c.verdict {
			t.Errorf("%s: verdict %q, want %q:\n%s", c.what, e.Verdict, c.verdict, strings.Join(all, "\n"))
		}
		if !regexp.MustCompile(`(?m)^.*` + c.want).MatchString(strings.Join(all, "\n")) {
			t.Errorf("%s: nothing matches %q in:\n%s", c.what, c.want, strings.Join(all, "\n"))
		}
		if allFine := e.Verdict.healthy(); allFine && e.has(problem) {
			t.Errorf("%s: healthy, with a problem", c.what)
		}
	}
}
