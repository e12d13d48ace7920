package main

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

// TestDemoShowsAll runs the demo until everything has had its turn: a node that
// comes back empty, a quarantine that ends, an outage, a hold that is renewed, and
// one that an operator deletes. Then it is interrupted. Whoever logs to stderr on
// the way, go-redis for one, spoils the view.
func TestDemoShowsAll(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process cannot be interrupted from outside on Windows")
	}
	t.Parallel()
	k := start(t, exec.Command(binary, "demo", "--seed", "1", "--workers", "2"))
	turns := []string{`node \d: restart empty$`, `node \d: votes again, \S+s after the restart`,
		`quorum lost: 2 of 5 nodes vote, 3 needed$`, `quorum back: [34] of 5 nodes vote$`, `  renewed [1-9]\d*  lost [1-9]`,
		`operator: ForceUnlock of "backup", which w\d+ holds$`, `lock lost: w\d+, "backup", token \d{16}, told \S+ after ForceUnlock$`}
	for _, turn := range turns {
		k.awaits(turn + "|^verdict")
	}
	k.signal(os.Interrupt)
	k.ends(exitOK, `\A\z`)
	wantAll(t, k.text(), append(turns, `^verdict  no lock had`, `Lockers, \S+s of 15s$`, `^  tokens        rising `, `^  renewed holds [1-9]`,
		`^  losses        [1-9] +[1-9]\d* told`, `^  quarantines   [1-9] .*; [1-9] voted again$`, `keys left     0 +on all 5`)...)
}

// TestDemoFails: on nodes that forget locks it ends with 1.
func TestDemoFails(t *testing.T) {
	t.Parallel()
	b := voting(t)
	k := start(t, exec.Command(binary, "demo", "--duration", "1m", "--ttl", "30s", "--nodes", b.list()))
	eventually(t, "two hold a lock", func() bool {
		for _, n := range b.Nodes() {
			n.Client().Del(t.Context(), prefix+names[0], prefix+names[1], prefix+readName)
		}
		return strings.Contains(k.text(), "OVERLAP")
	})
	if k.Process.Signal(os.Interrupt) == nil { // not on Windows
		k.ends(exitBroken)
	}
}

// TestLeftovers: keys of this run are found, those of others are not taken for it, and a node
// that does not answer is not taken for an empty one. A node does not say whose readers it has.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	b, ctx := voting(t), t.Context()
	l := b.library()
	see := func(tag, want string) {
		t.Helper()
		figure, where := lookLeft(l, tag, 0).told()
		wantAll(t, figure.text+" "+where, "^"+want)
	}
	reader := b.everywhere(l.RLock(ctx, readName, redlock.Meta("demo-reads")))
	b.everywhere(l.Semaphore(permitName, permitRoom).Acquire(ctx, redlock.Meta("demo-permit")))
	see("demo-reads", "3 on 3 nodes, still")
	see("demo-permit", "3 on 3 nodes, still")
	see("demo-x", "0 on all 3 nodes")
	must(t, reader.Unlock(ctx))
	eventually(t, "the reader has left", func() bool { return len(b.Keys(readName)) == 0 })
	b.Node(0).Client().Set(ctx, names[0], "v:demo-x", time.Minute)
	b.Node(1).Client().MSet(ctx, names[0], "v:demo-x", names[1], "v:demo-other")
	see("demo-x", "2 on 3 nodes, still")
	b.Node(1).Kill()
	see("demo-x", "1 or more 1 of 3 nodes not seen")
	b.Node(0).Kill()
	see("demo-x", "unknown 2 of 3 nodes not seen")
}
