package main

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// steering has characters of each kind that steers a terminal: C0, DEL, C1, line separators and bidirectional controls.
const steering = "\a\b\t\r\x1b\x7f\u0085\u009b\u2028\u2029\u061c\u200f\u202e\u2066"

func TestPrintable(t *testing.T) {
	for text, want := range map[string]string{
		"a" + steering + "\nb": "a" + strings.Repeat(" ", utf8.RuneCountInString(steering)+1) + "b",
		"a\x9b2J":              "a\ufffd2J",
		"größe 锁 שלום 👩\u200d💻 \\n": "größe 锁 שלום 👩\u200d💻 \\n",
	} {
		if got := printable(text); got != want {
			t.Errorf("printable(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestOperatorCommandsShowNoControlCharacters(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 1)
	l, err := redlock.Open(fleet.URLs(), redlock.WithTTL(slowTTL), redlock.WithNodeTimeout(slowTimeout))
	must(t, err)
	defer l.Close()
	ctx := t.Context()
	must(t, l.Bootstrap(ctx))

	name, meta := "a"+steering, "web"+steering
	_, err = l.Lock(ctx, name, redlock.Meta(meta))
	must(t, err)
	_, err = l.RLock(ctx, "shared"+steering, redlock.Meta(meta+"\x9b"))
	must(t, err)
	_, err = l.Semaphore("gpu"+steering, 1).Acquire(ctx, redlock.Meta(meta))
	must(t, err)
	_, err = l.Lock(ctx, "bytes\x9b")
	must(t, err)
	must(t, fleet.Node(0).Client().Set(ctx, "foreign", steering+"\x9b"+steering, 0).Err())
	must(t, fleet.Node(0).Client().Set(ctx, "wide", "锁锁锁锁锁锁锁", 0).Err())

	url := fleet.URLs()[0]
	run := func(args ...string) string {
		t.Helper()
		_, stdout, stderr := inside(append(args, "--node-timeout", slowTimeout.String(), "--nodes", url)...)
		if all := stdout + stderr; all == "" || strings.ContainsAny(all, steering) || !utf8.ValidString(all) {
			t.Errorf("%q writes %q", args, all)
		}
		return stdout
	}
	for _, format := range []string{"--table", "--json"} {
		run("list", format)
		for _, held := range []string{name, "shared" + steering, "gpu" + steering, "foreign"} {
			run("inspect", held, format)
			run("inspect", held, format, "--values")
		}
		run("inspect", "gpu"+steering, "--permits", "1", format)
	}

	var lock struct{ Name, Holder, Value string }
	must(t, json.Unmarshal([]byte(run("inspect", name)), &lock))
	if lock.Name != name || lock.Holder != meta || !strings.HasSuffix(lock.Value, " "+meta) {
		t.Errorf("the JSON of inspect decodes to %q", lock)
	}
	must(t, json.Unmarshal([]byte(run("inspect", "wide")), &lock))
	if lock.Value != "…锁锁锁" {
		t.Errorf("the end of a value is %q", lock.Value)
	}

	run("unlock", "gpu"+steering, "--force")
	run("unlock", "gpu"+steering, "--force", "--permits", "1")
	run("unlock", name, "--force")
	run("unlock", name, "--force")

	url = "unix://" + t.TempDir() + "/%1b%7f%c2%9b%9b" // Nobody listens there, so its path is in the errors.
	for _, format := range []string{"--table", "--json"} {
		run("inspect", name, format)
		run("inspect", name, "--permits", "1", format)
		run("list", format)
		run("doctor", format)
	}
	run("unlock", name, "--force")
}
