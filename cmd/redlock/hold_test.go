//go:build unix

package main

import (
	"context"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// TestExecShared: readers run side by side, and nobody else.
func TestExecShared(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	reader, err := library(t, fleet).RLock(context.Background(), "config")
	if err != nil {
		t.Fatal(err)
	}
	shared := execArgs("--shared", "--try", "--name", "config", "--", "true")
	operate(t, fleet, 0, shared...)
	operate(t, fleet, exitHeld, execArgs("--try", "--name", "config", "--", "true")...)
	operate(t, fleet, 0, execArgs("--shared", "--name", "config", "--", "true")...)
	if err := reader.Unlock(context.Background()); err != nil {
		t.Fatal(err)
	}
	holds(t, fleet, "config", "")
	operate(t, fleet, exitHeld, shared...)
}

// TestExecSharedSeveral: who waits to share several names holds none of them, and
// gets them all in the end, whichever is free first.
func TestExecSharedSeveral(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	ctx := context.Background()
	b := holdsEverywhere(t, fleet, "b", "")
	args := execArgs("--shared", "--name", "a", "--name", "b", "--", "echo", "ran")
	k := talking(t, fleet.URLs(), args...)
	eventually(t, "it waits for b", func() bool {
		return fleet.Node(0).Client().Exists(ctx, node.QueueKey("b")).Val() > 0
	})
	a := holds(t, fleet, "a", "") // or it waits until its time is up
	if err := b.Unlock(ctx); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it waits for a", func() bool {
		return fleet.Node(0).Client().Exists(ctx, node.QueueKey("a")).Val() > 0
	})
	b = holds(t, fleet, "b", "")
	_, _ = operate(t, fleet, exitHeld, append([]string{"exec", "--wait", "100ms"}, args[1:]...)...)
	for _, held := range []*redlock.Lock{a, b} {
		if err := held.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
	}
	k.expect(t, "ran")
	k.ends(t, 0)
	eventually(t, "nothing is left", func() bool { return len(fleet.Keys("[ab]")) == 0 })
	if got := (app{stderr: io.Discard}).notHeld(execCmd{Name: []string{"a"}}, nil, redlock.ErrLost); got != exitNoQuorum {
		t.Errorf("lost before the command ran: exit status %d", got)
	}
}

// TestExecPermits: so many at a time.
func TestExecPermits(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	held := permits(t, fleet, "gpu", 2, "web-1", "web-2")
	args := []string{"--name", "gpu", "--", "sh", "-c", `echo "$REDLOCK_NAME $REDLOCK_TOKEN"; ` + binary + ` inspect gpu --permits 3 --node-timeout 3s --table`}
	for _, wait := range []string{"--try", "--wait=100ms"} {
		out, errs := operate(t, fleet, exitHeld, execArgs(append([]string{wait, "--permits", "2"}, args...)...)...)
		wantAll(t, errs, `^redlock: "gpu": held by another: none of 2 permits is free: web-\d, web-\d$`)
		if out != "" {
			t.Errorf("the command ran: %s", out)
		}
	}
	out, _ := operate(t, fleet, 0, execArgs(append([]string{"--try", "--permits", "3", "--meta", "third"}, args...)...)...)
	wantAll(t, out, `^gpu \d{16}$`, `^  gpu  3 of 3 permits are held$`, ` third  `)
	time.AfterFunc(300*time.Millisecond, func() { _ = held[0].Unlock(context.Background()) })
	out, _ = operate(t, fleet, 0, execArgs(append([]string{"--permits", "2"}, args...)...)...)
	wantAll(t, out, `^gpu \d{16}$`, `^  gpu  2 of 3 permits are held(?:; waiting for one: 1)?$`) // a slow node still has it in its queue
	_ = held[1].Unlock(context.Background())
	eventually(t, "nothing is left", func() bool { return len(fleet.Keys("gpu:*")) == 0 })
}

// TestExecMinHold: who comes later finds the name locked, though the command has
// ended, and the process with it.
func TestExecMinHold(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	operate(t, fleet, 7, execArgs("--name", "a", "--min-hold", "20s", "--meta", "web-1", "--", "sh", "-c", "exit 7")...)
	s, err := library(t, fleet).Inspect(t.Context(), "a")
	if err != nil || !s.Held || s.Meta != "web-1, ended" || s.Left > 20*time.Second {
		t.Errorf("%+v, %v", s, err)
	}
	if out, errs := operate(t, fleet, 0, execArgs("--name", "a", "--try", "-E", "0", "--", "echo", "ran")...); out+errs != "" {
		t.Errorf("another host: %q, %q", out, errs)
	}
	// One whose command took longer has nothing to keep.
	operate(t, fleet, 0, execArgs("--name", "b", "--min-hold", "1ms", "--", "sleep", "0.1")...)
	if left := fleet.Keys("b"); len(left) > 0 {
		t.Errorf("left on the nodes: %v", left)
	}
}

// TestExecMinHoldStays: what the nodes cannot keep alone is held by a process, until
// a signal lets go.
func TestExecMinHoldStays(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	for _, names := range [][]string{{"--name", "a"}, {"--name", "a", "--name", "b"}, {"--name", "a", "--permits", "2"}} {
		k := talking(t, fleet.URLs(), execArgs(append(names, "--min-hold", "1h", "--", "sh", "-c", "echo $$; exit 7")...)...)
		gone(t, "the command", k.pid(t))
		if len(fleet.Keys("a*")) == 0 {
			t.Errorf("%v: not held", names)
		}
		_ = k.cmd.Process.Signal(syscall.SIGTERM)
		k.ends(t, 7)
		eventually(t, "nothing is left", func() bool { return len(fleet.Keys("[ab]*")) == 0 })
	}
}

// TestExecInterrupted: a signal ends the wait for locks. Who waits for several
// names holds none of them.
func TestExecInterrupted(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Tapped())
	voting(t, fleet, slowTTL)
	holdsEverywhere(t, fleet, "b", "")
	rounds := make(chan bool, 1000)
	fleet.Node(0).Tap(func(c redlocktest.Command) redlocktest.Action {
		if op, _, ok := node.Recognise(c.Args()); ok && op == node.AcquireAll && c.Point == redlocktest.BeforeReply {
			rounds <- len(fleet.Keys("a")) > 0
		}
		return redlocktest.Action{}
	})
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		k := talking(t, fleet.URLs(), execArgs("--name", "a", "--name", "b", "--", "echo", "ran")...)
		for range 3 {
			select {
			case has := <-rounds:
				if has {
					t.Error("it has a, and waits for b")
				}
			case <-time.After(time.Minute):
				t.Fatalf("it does not ask for both at once; stderr: %s", k.errs.String())
			}
		}
		_ = k.cmd.Process.Signal(syscall.SIGUSR1) // there is no command yet that it could be for
		_ = k.cmd.Process.Signal(s)
		k.ends(t, 128+int(s))
		if left := fleet.Keys("a"); len(left) > 0 {
			t.Errorf("%v: left on the nodes: %v", s, left)
		}
	}
}

// TestTake: all or none, and lost when one is.
func TestTake(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	l := library(t, fleet)
	ctx := context.Background()
	zero := time.Duration(0)
	for _, shared := range []bool{false, true} {
		c := execCmd{Name: []string{"c", "a", "b", "a"}, Shared: shared}
		held, err := c.wanted().take(ctx, l)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, k := range held.each {
			got = append(got, k.Name())
		}
		if strings.Join(got, "") != "abc" || held.lost() != nil || !held.until().Equal(held.next().Until()) {
			t.Errorf("took %v, lost %v", got, held.lost())
		}
		if err := held.each[1].Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		if held.lost() == nil {
			t.Error("one of three is over, and the three are not")
		}
		eventually(t, "b is free on all nodes", func() bool { return len(fleet.Keys("b")) == 0 }) // a majority was waited for
		c = execCmd{Name: []string{"b", "c"}, Wait: &zero}
		if _, err := c.wanted().take(ctx, library(t, fleet)); err == nil || !strings.HasPrefix(err.Error(), `redlock: held by another: ["c"]`) {
			t.Errorf("%v", err)
		}
		eventually(t, "b is not held, as c was not free", func() bool { return len(fleet.Keys("b")) == 0 })
		_ = held.unlock(ctx)
		eventually(t, "nothing is left", func() bool { return len(fleet.Keys("[abc]")) == 0 })
	}
}
