package main

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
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
