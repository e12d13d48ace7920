package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

// Bench measures every row and leaves no keys behind, even if a release is unconfirmed. The test drops the replies to
// the release of the lock "first", which bench acquires before it starts measuring.
func TestBench(t *testing.T) {
	slowtest.SkipUnlessEnabled(t)
	t.Parallel()
	s := newScript(t, nil)
	s.run("nodes 3 tapped")
	for _, n := range s.Nodes() { // All nodes are tapped, since a release that cancels an unsent acquire counts as confirmed.
		var lost sync.Map // The first lock may take several rounds, each with its own value.
		n.Tap(func(c redlocktest.Command) (a redlocktest.Action) {
			op, values, ok := wire.ValuesInCommand(c.Args())
			if ok && op == protocol.OpRelease && c.Point == redlocktest.BeforeReply && strings.Contains(strings.Join(c.Args(), " "), ":first") {
				if _, again := lost.LoadOrStore(values[0], true); !again {
					a.Fate = redlocktest.Reset
				}
			}
			return a
		})
	}
	status, out, errs := s.execute(strings.Fields("redlock bench --each 30ms"))
	var measured struct{ Rows []map[string]any }
	if err := json.Unmarshal([]byte(out), &measured); err != nil || status != cli.ExitOK || len(measured.Rows) != 8 {
		t.Fatalf("exit status %d:\n%s%s", status, out, errs)
	}
	clitest.AssertMatches(t, selectJSONFields(out, []string{"nodes.2.rtt_ms", "unconfirmed_releases"}), `rtt_ms: [\d.]*[1-9]`, `releases: [1-9]`)
	for _, m := range measured.Rows {
		p50, p99, maximum := m["p50_ms"].(float64), m["p99_ms"].(float64), m["max_ms"].(float64)
		if m["what"].(string) == "" || m["per_second"].(float64) <= 0 || p50 <= 0 || p99 < p50 || maximum < p99 {
			t.Errorf("implausible row: %v", m)
		}
	}
	const noKeys = ""
	s.requireOutput("keys *bench*", noKeys)
}

// Recheck accepts exactly those sample histories whose file names start with "good".
func TestChaosRecheck(t *testing.T) {
	t.Parallel()
	all, err := filepath.Glob("../../chaos/testdata/histories/*.jsonl")
	if err != nil || len(all) < 10 {
		t.Fatalf("%d histories, %v", len(all), err)
	}
	for _, path := range all {
		code, out, errs := runInProcess("chaos", "recheck", path)
		if good := strings.HasPrefix(filepath.Base(path), "good"); good != (code == cli.ExitOK) {
			t.Errorf("%s: status %d\n%s\n%s", path, code, out, errs)
		}
	}
}
