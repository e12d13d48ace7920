package main

import (
	"context"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// permits takes some of a semaphore that somebody else is to find, on all nodes that run.
func permits(t *testing.T, fleet *redlocktest.Fleet, name string, of int, metas ...string) (held []*redlock.Lock) {
	t.Helper()
	l := library(t, fleet)
	for _, meta := range metas {
		k, err := l.Semaphore(name, of).Acquire(context.Background(), redlock.Meta(meta))
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, k)
	}
	onAllNodes(t, fleet, name+":*:permit:[0-9]", len(held))
	return held
}

// TestInspectSemaphore: it is not called free, and each slot is shown.
func TestInspectSemaphore(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	out, _ := operate(t, fleet, exitOK, "inspect", "gpu", "--permits", "3", "--table")
	wantAll(t, out, `^  gpu  0 of 3 permits are held$`, `^  3  gpu:{gpu}:permit:2  free$`)

	held := permits(t, fleet, "gpu", 3, "web-1", "web-2")
	out, _ = operate(t, fleet, exitOK, "inspect", "gpu", "--table")
	wantAll(t, out, `^  gpu  is a semaphore, with 2 permits held: look again with --permits N`)
	if strings.Contains(out, "gpu  is free") {
		t.Errorf("it is called free:\n%s", out)
	}
	out, _ = operate(t, fleet, exitOK, "inspect", "gpu", "--permits", "3", "--table")
	wantAll(t, out, `^  gpu  2 of 3 permits are held$`, `^     SLOT +HOLDS +LEFT +NODES$`, `^  \d  gpu:{gpu}:permit:\d  …\S{8} web-1  (?:[12]\d\.\d+|30\.00)s  3$`,
		`^  \d  gpu:{gpu}:permit:\d  …\S{8} web-2  (?:[12]\d\.\d+|30\.00)s  3$`, `^  \d  gpu:{gpu}:permit:\d  free$`)

	s := decode[struct {
		Held, Permits int
		Known         bool
		Slots         []struct {
			Name, Holder, Value string
			Held                bool
		}
	}](t, first(operate(t, fleet, exitOK, "inspect", "gpu", "--permits", "3", "--values")))
	found := 0
	for _, slot := range s.Slots {
		for _, k := range held {
			if slot.Held && slot.Value == k.Value() {
				found++
				operate(t, fleet, exitOK, "unlock", slot.Name, "--force") // it is a name like any other
			}
		}
	}
	if s.Held != 2 || s.Permits != 3 || !s.Known || found != 2 {
		t.Errorf("%+v; %d of the 2 values", s, found)
	}
	operate(t, fleet, exitUsage, "inspect", "gpu", "--permits", "101")

	fleet.Node(0).Kill()
	out, _ = operate(t, fleet, exitOK, "inspect", "gpu", "--permits", "2", "--table")
	wantAll(t, out, `^  1  gpu:{gpu}:permit:0  free$`, `^  127\.0\.0\.1:\d+: .*refused$`)
	fleet.Node(1).Kill()
	out, _ = operate(t, fleet, exitNothing, "inspect", "gpu", "--permits", "2", "--table")
	wantAll(t, out, `^  gpu  too few nodes answered`, `^  1  gpu:{gpu}:permit:0  not known$`)
}

// TestUnlockSemaphore: nobody is told that there is nothing to delete while
// permits are held.
func TestUnlockSemaphore(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	out, _ := operate(t, fleet, exitOK, "unlock", "gpu", "--permits", "2", "--force")
	wantAll(t, out, `^gpu: none of 2 permits is held, there is nothing to delete$`)

	held := func() {
		t.Helper()
		permits(t, fleet, "gpu", 2, "web-1", "web-2")
		out, errs := operate(t, fleet, exitBroken, "unlock", "gpu", "--force")
		wantAll(t, errs, `^redlock: gpu is a semaphore, with 2 permits held: to delete them all, give --permits N$`)
		if out != "" {
			t.Errorf("stdout %q", out)
		}
	}
	held()
	out, _ = operate(t, fleet, exitOK, "unlock", "gpu", "--permits", "2", "--force")
	wantAll(t, out, `^gpu: 2 permits deleted; holders that live may believe in them for another (?:[12]\d\.\d+|30\.00)s: until then there may be more than 2$`)
	if left := fleet.Keys("gpu:*"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
	fleet.Node(0).Kill()
	held()
	fleet.Node(1).Kill()
	_, errs := operate(t, fleet, exitNothing, "unlock", "gpu", "--permits", "2", "--force")
	wantAll(t, errs, `^redlock: no quorum`)
}

// TestValuesAreHidden: with the value of a lock anybody could take it over, so
// that nothing prints it that was not asked to.
func TestValuesAreHidden(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	l := library(t, fleet)
	reader, err := l.RLock(context.Background(), "config", redlock.Meta("web-1"))
	if err != nil {
		t.Fatal(err)
	}
	for args, k := range map[string]*redlock.Lock{
		"deploy":          holds(t, fleet, "deploy", "web-1"),
		"config":          reader,
		"gpu --permits 2": permits(t, fleet, "gpu", 2, "web-1")[0],
	} {
		random, _, _ := strings.Cut(k.Value(), ":")
		for _, format := range []string{"--json", "--table"} {
			words := append([]string{"inspect", format}, strings.Fields(args)...)
			out, _ := operate(t, fleet, exitOK, words...)
			if strings.Contains(out, random[len(random)-12:]) || strings.Contains(out, random[:12]) || !strings.Contains(out, "web-1") {
				t.Errorf("%q, with the value %s:\n%s", words, random, out)
			}
			out, _ = operate(t, fleet, exitOK, append(words, "--values")...)
			if !strings.Contains(out, random) && (args != "config" || format == "--json") { // a table counts readers
				t.Errorf("%q --values, without the value %s:\n%s", words, random, out)
			}
		}
	}
}
