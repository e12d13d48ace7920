package main

import (
	"encoding/json"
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
	"github.com/quorumlock/redlock/redlocktest"
)

// TestDoctorBalancer: one address of several masters, as a Kubernetes Service has. Each
// connection gets the next one.
func TestDoctorBalancer(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	front, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer front.Close()
	go func() {
		for i := 0; ; i++ {
			near, err := front.Accept()
			if err != nil {
				return
			}
			if far, err := net.Dial("tcp", fleet.Node(i%3).Addr()); err == nil {
				go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
				go func() { _, _ = io.Copy(near, far); _ = near.Close() }()
			}
		}
	}()
	newScript(t, nil).play(fmt.Sprintf("redlock doctor --node-timeout 10s --nodes redis://%s | json verdict nodes.0.state findings.0", front.Addr()),
		"verdict: *failing*\n*unusable*\n*problem*leads to several masters*Service for each*\nexit 1")
}

// TestDoctorReads: nothing changes, not even where a lock would have begun a
// quarantine. And a backup is not taken for a restart.
func TestDoctorReads(t *testing.T) {
	t.Parallel()
	b, ctx := newScript(t, nil), t.Context()
	b.play("nodes 3 processes durable", "")
	l := b.library()
	b.took(l.Lock(ctx, "a"))
	must(t, l.Close())
	b.play("node 12 restarted", "")
	info := func(n *redlocktest.Node, field string) string {
		return regexp.MustCompile(field + `:\w+`).FindString(n.Client().Info(ctx).Val())
	}
	const changes = "rdb_changes_since_last_save"
	was := info(b.Node(2), "master_replid")
	backup, err := net.Dial("tcp", b.Node(2).Addr()) // as redis-cli --rdb makes one
	must(t, err)
	defer backup.Close()
	_, _ = backup.Write([]byte("SYNC\r\n"))
	eventually(t, "it is made, and the data has a new identity", func() bool {
		return strings.HasSuffix(info(b.Node(2), changes), ":0") && info(b.Node(2), "master_replid") != was
	})
	writes := func() (all string) {
		for _, n := range b.Nodes() {
			all += info(n, changes) + n.Client().Get(ctx, node.EpochKey).String() + n.Client().DBSize(ctx).String()
		}
		return all
	}
	before := writes()
	b.play("redlock doctor --node-timeout 10s | json verdict nodes.0.state nodes.2.state findings.0",
		"verdict: *waiting*\n*restarted*\n*votes*\n*warning*has restarted, or lost its data*\nexit 1")
	if after := writes(); after != before {
		t.Errorf("doctor has written:\n%s\n%s", before, after)
	}
}

// judged is what doctor makes of n nodes that are well but for some changes, such as
// 12.Epoch.Left=4s for a field of the first two, or maxTTL=1m for one of the examination.
func judged(t *testing.T, n int, changes []string) (text string) {
	e := &examination{timeout: brisk}
	for i := range n {
		e.Nodes = append(e.Nodes, &sight{
			Node: fmt.Sprintf("n%d:6379", i+1), Reachable: true, Server: "Redis", Version: "7.0.15", Mode: "standalone", User: "default",
			Role: "master", RunID: fmt.Sprintf("run%d", i+1), Eviction: "noeviction", network: "tcp",
			timed: true, RTT: millis(time.Millisecond), ClockError: millis(2 * time.Millisecond),
			Epoch: &epochSight{MaxTTL: millis(10 * time.Second), N: n, Current: true, CaughtUp: true},
			Disk:  diskSight{AOF: new(false), readAs: true},
		})
	}
	for _, change := range changes {
		path, value, _ := strings.Cut(change, "=")
		which, field, ofNodes := strings.Cut(path, ".")
		if !ofNodes {
			assign(t, e, path, value)
			continue
		}
		for _, i := range which {
			assign(t, e.Nodes[i-'1'], field, value)
		}
	}
	e.judge()
	if e.Verdict.healthy() && e.has(problem) {
		t.Errorf("%s: healthy, with a problem", changes)
	}
	for _, f := range e.Findings {
		text += fmt.Sprintln(f.Severity, f.Nodes, f.Text)
	}
	return fmt.Sprintf("%s%s: %s\n", text, e.Verdict, e.Text)
}

// assign sets a field to a duration, an error, or what the value is as JSON. INFO is an answer to that.
func assign(t *testing.T, of any, path, value string) {
	if path == "INFO" {
		of.(*sight).learn(value)
		return
	}
	for name := range strings.SplitSeq(path, ".") {
		field := reflect.Indirect(reflect.ValueOf(of).Elem()).FieldByName(name)
		of = reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface() // also one that is not exported
	}
	if d, err := time.ParseDuration(value); err == nil {
		value = fmt.Sprint(int64(d))
	}
	switch field := of.(type) {
	case *string:
		*field = value
	case *error:
		*field = errors.New(value)
	case *[]error:
		*field = []error{errors.New(value)}
	default:
		must(t, json.Unmarshal([]byte(value), of))
	}
}
