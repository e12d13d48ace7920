package main

import (
	"encoding/json"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// Every row is measured, also where the confirmation of a release is lost, and no lock
// is left on the nodes. (Queues expire.)
func TestBench(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil)
	s.play("nodes 3 tapped", "")
	for _, n := range s.Nodes() { // all: a release can take back an acquire that has yet to leave, which confirms it
		var lost sync.Map // the first lock may take several attempts, each with its own value
		n.Tap(func(c redlocktest.Command) (a redlocktest.Action) {
			op, values, ok := node.Recognise(c.Args())
			if ok && op == node.Release && c.Point == redlocktest.BeforeReply && strings.Contains(strings.Join(c.Args(), " "), ":first") {
				if _, again := lost.LoadOrStore(values[0], true); !again {
					a.Fate = redlocktest.Reset
				}
			}
			return a
		})
	}
	status, out, errs := s.do(strings.Fields("redlock bench --each 30ms"))
	var measured struct{ Rows []map[string]any }
	if err := json.Unmarshal([]byte(out), &measured); err != nil || status != exitOK || len(measured.Rows) != 8 {
		t.Fatalf("exit status %d:\n%s%s", status, out, errs)
	}
	wantAll(t, pick(out, []string{"nodes.2.rtt_ms", "unconfirmed_releases"}), `rtt_ms: [\d.]*[1-9]`, `releases: [1-9]`)
	for _, m := range measured.Rows {
		p50, p99, most := m["p50_ms"].(float64), m["p99_ms"].(float64), m["max_ms"].(float64)
		if m["what"].(string) == "" || m["per_second"].(float64) <= 0 || p50 <= 0 || p99 < p50 || most < p99 {
			t.Error(m)
		}
	}
	s.play("until keys redlock-bench:*", "") // releases are confirmed by a majority only
}

func TestBenchTable(t *testing.T) {
	const ms = millis(time.Millisecond)
	b := benchmark{[]roundTrip{{Node: "a:1", RTT: ms * 123 / 1000}, {Node: "b:2", RTT: -1}},
		[]measure{{"one name", 1234, ms, 2 * ms, 1500 * ms}}, 1, true}
	var out strings.Builder
	b.print(&page{out: &out})
	wantAll(t, out.String(), `^     NODE  ROUND TRIP$`, `^  1  a:1   0\.123 ms$`, `^  2  b:2   no answer$`, `PER SECOND  P50   P99   MAX$`,
		`^  one name  1234        1 ms  2 ms  1500 ms$`, `^  1 release not confirmed`, `^  These are embedded nodes`)
}

// Saved histories are judged as they are in package check.
func TestChaosRecheck(t *testing.T) {
	t.Parallel()
	all, err := filepath.Glob("../../chaos/testdata/histories/*.jsonl")
	if err != nil || len(all) < 10 {
		t.Fatalf("%d histories, %v", len(all), err)
	}
	for _, path := range all {
		code, out, errs := inside("chaos", "recheck", path)
		if good := strings.HasPrefix(filepath.Base(path), "good"); good != (code == exitOK) {
			t.Errorf("%s: status %d\n%s\n%s", path, code, out, errs)
		}
	}
}

// TestNodeList: however the list was written, it is the clean one.
func TestNodeList(t *testing.T) {
	password := url.UserPassword("app", `a,b:c/d?e#f%g@h "i"`).String() // with the comma as it is
	for _, clean := range [][]string{
		{"redis://a:1", "redis://b:2", "rediss://c:3/0?cacert=/x"},
		{"redis://" + password + "@a:1", "redis://" + password + "@b:2", "REDIS://:p,q@c:3"},
		{"unix:///tmp/my dir/redis.sock", "redis://[::1]:2"},
	} {
		one := strings.Join(clean, ",")
		for _, text := range []string{
			one, one + "\n", one + "\r\n", "\ufeff" + one, one + ",", "," + one, one + " , ", `"` + one + `"`, "'" + one + "'\n", "“" + one + "”",
			"\ufeff\"" + one + "\"\r\n", strings.Join(clean, ", "), strings.Join(clean, ";"), strings.Join(clean, "; ") + ";",
			strings.Join(clean, " ,\t"), strings.Join(clean, ",,"), strings.Join(clean, "\n"), strings.Join(clean, ",\r\n") + "\r\n",
			strings.Join(clean, " "), `"` + strings.Join(clean, `","`) + `"`, `"` + strings.Join(clean, `", "`) + `"`, "\u200b" + one,
		} {
			if got := splitNodes(text); !slices.Equal(got, clean) || nodeList(got).check() != nil {
				t.Errorf("%q:\n%q, want\n%q; %v", text, got, clean, nodeList(got).check())
			}
		}
	}
	for text, want := range map[string][]string{
		"":                                 nil,
		" \r\n":                            nil,
		`"",`:                              nil,
		`redis://:p\,q@a:1,redis://b:2`:    {"redis://:p,q@a:1", "redis://b:2"}, // as it had to be written before
		"redis://a:1,b:2":                  {"redis://a:1", "b:2"},
		"redis://:p,q@a:1,b:2,redis://c:3": {"redis://:p,q@a:1", "b:2", "redis://c:3"},
	} {
		if got := splitNodes(text); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
