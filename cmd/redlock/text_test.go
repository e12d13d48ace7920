package main

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/shortdir"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// controls has every kind of character that controls a terminal: C0, DEL, C1, line separators and bidirectional
// controls.
const controls = "\a\b\t\r\x1b\x7f\u0085\u009b\u2028\u2029\u061c\u200f\u202e\u2066"

func TestOperatorCommandsShowNoControlCharacters(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	fleet := redlocktest.New(t, 1)
	l, err := redlock.Open(fleet.URLs(), redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(clitest.SlowTimeout))
	require.NoError(t, err)
	defer l.Close()
	ctx := t.Context()
	require.NoError(t, l.Bootstrap(ctx))

	name, meta := "a"+controls, "web"+controls
	exclusive, err := l.Lock(ctx, name, redlock.Meta(meta))
	require.NoError(t, err)
	shared, err := l.RLock(ctx, "shared"+controls, redlock.Meta(meta+"\x9b"))
	require.NoError(t, err)
	permit, err := l.Semaphore("gpu"+controls, 1).Acquire(ctx, redlock.Meta(meta))
	require.NoError(t, err)
	notUTF8, err := l.Lock(ctx, "bytes\x9b")
	require.NoError(t, err)
	for _, lock := range []*redlock.Lock{exclusive, shared, permit, notUTF8} {
		defer lock.Unlock(ctx)
	}
	require.NoError(t, fleet.Node(0).Client().Set(ctx, "foreign", controls+"\x9b"+controls, 0).Err())
	require.NoError(t, fleet.Node(0).Client().Set(ctx, "wide", "锁锁锁锁锁锁锁", 0).Err())

	url := fleet.URLs()[0]
	runAndAssertPrintable := func(args ...string) string {
		t.Helper()
		_, stdout, stderr := runInProcess(append(args, "--node-timeout", clitest.SlowTimeout.String(), "--nodes", url)...)
		if all := stdout + stderr; all == "" || strings.ContainsAny(all, controls) || !utf8.ValidString(all) {
			t.Errorf("%q writes %q", args, all)
		}
		return stdout
	}
	for _, format := range []string{"--table", "--json"} {
		runAndAssertPrintable("list", format)
		for _, held := range []string{name, "shared" + controls, "gpu" + controls, "foreign"} {
			runAndAssertPrintable("inspect", held, format)
			runAndAssertPrintable("inspect", held, format, "--values")
		}
		runAndAssertPrintable("inspect", "gpu"+controls, "--permits", "1", format)
	}

	var lock struct{ Name, Holder, Value string }
	require.NoError(t, json.Unmarshal([]byte(runAndAssertPrintable("inspect", name)), &lock))
	if lock.Name != name || lock.Holder != meta || !strings.HasSuffix(lock.Value, " "+meta) {
		t.Errorf("the JSON of inspect decodes to %q", lock)
	}
	require.NoError(t, json.Unmarshal([]byte(runAndAssertPrintable("inspect", "wide")), &lock))
	if lock.Value != "[foreign value]" {
		t.Errorf("a foreign value is shown as %q", lock.Value)
	}

	runAndAssertPrintable("unlock", "gpu"+controls, "--force")
	runAndAssertPrintable("unlock", "gpu"+controls, "--force", "--permits", "1")
	runAndAssertPrintable("unlock", name, "--force")
	runAndAssertPrintable("unlock", name, "--force")

	url = "unix://" + shortdir.New(t) + "/%1b%7f%c2%9b%9b" // The socket does not exist, so its path appears in the errors.
	for _, format := range []string{"--table", "--json"} {
		runAndAssertPrintable("inspect", name, format)
		runAndAssertPrintable("inspect", name, "--permits", "1", format)
		runAndAssertPrintable("list", format)
		runAndAssertPrintable("doctor", format)
	}
	runAndAssertPrintable("unlock", name, "--force")
}
