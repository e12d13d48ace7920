package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

var update = flag.Bool("update", false, "write the files in testdata anew")

const ms = time.Millisecond

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) []byte {
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return text
}

// small has one of everything, and a violation.
func small(t *testing.T) (r *Report) {
	must(t, json.Unmarshal(read(t, "testdata", JSON), &r))
	return r
}

// drawn is small with a second of a history that has all that can be drawn, at a pixel for
// each millisecond, and some of it before and after.
func drawn(t *testing.T) *Report {
	h, records, err := history.ReadAll(bytes.NewReader(read(t, "testdata", "timeline.jsonl")))
	plan, planErr := fault.ParsePlan(h.Plan)
	must(t, errors.Join(err, planErr))
	r := small(t)
	line := &r.Timelines[0]
	line.Window, line.Plan, line.Records = Window{time.Second, 2 * time.Second}, plan, records
	line.Marks = append(line.Marks, Mark{"b", 1100 * ms, 1200 * ms, "Of one name."}, Mark{"", 1900 * ms, 1900 * ms, "Of none."})
	r.Matrix = append(r.Matrix, Cell{Fault: "cut", Config: "guard off", C1: NotClaimed, C2: OK, C3: OK, C4: "odd", Availability: 1})
	return r
}

// written is one of the files of a report.
func written(t *testing.T, r *Report, name string) string {
	dir := filepath.Join(t.TempDir(), "new")
	must(t, Write(dir, r))
	return string(read(t, dir, name))
}

// Programs of users read the summary, and people the page: a change of either is to be seen.
// Open testdata/report.html to look at it.
func TestWrite(t *testing.T) {
	for name, r := range map[string]*Report{JSON: small(t), HTML: drawn(t)} {
		got := written(t, r, name)
		if *update {
			must(t, os.WriteFile(filepath.Join("testdata", name), []byte(got), 0o644))
		}
		if got != string(read(t, "testdata", name)) {
			t.Errorf("%s has changed: go test ./chaos/report -update, then git diff", name)
		}
	}
	file := filepath.Join("testdata", JSON)
	if err := Write(file, small(t)); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("error %v, want one that names %s", err, file)
	}
}

// False beats unknown beats true, and each reason is said.
func TestJudge(t *testing.T) {
	for _, c := range []struct {
		change func(*Report, *Tier)
		want   Verdict
		reason string
	}{
		{func(*Report, *Tier) {}, OK, ""},
		{func(r *Report, _ *Tier) { *r = Report{} }, Undecided, "Nothing was run."},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = Violated }, Violated, "sim: overlap (C1): violated."},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = Undecided }, Undecided, "sim: overlap (C1): could not be decided."},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = "" }, Undecided, "could not be decided"},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = NotClaimed }, OK, ""},
		{func(_ *Report, s *Tier) { s.Errors = []string{"seed 7: heal: no port"} }, Undecided, "seed 7: heal: no port"},
		{func(_ *Report, s *Tier) { s.Checks = nil }, Undecided, "sim: no checker looked at it."},
		{func(_ *Report, s *Tier) { s.Coverage[0].Got = 1000 }, OK, ""},
		{func(_ *Report, s *Tier) { s.Coverage[0].Got = 999 }, Undecided, "999 acquisitions, at least 1,000 wanted"},
		{func(_ *Report, s *Tier) { s.DoubleGrants = 2 }, Violated, "2 double grants"},
		{func(_ *Report, s *Tier) { s.StaleWrites = 1 }, Violated, "1 stale write"},
		{func(r *Report, _ *Tier) { r.Skipped[0].Failed = true }, Undecided, "docker could not be run"},
		{func(r *Report, _ *Tier) { r.Matrix[0].C2 = Violated }, Violated, "C2 under pause"},
		{func(r *Report, _ *Tier) { r.Matrix[0].C4 = Violated }, Violated, "C4 under pause"},
		{func(r *Report, _ *Tier) { r.Controls[0].Caught = false }, Undecided, `"minority" was not caught`},
		{func(r *Report, _ *Tier) { r.Ladder[0].Found = false }, Undecided, `"SETNX" was not found`},
		{func(r *Report, _ *Tier) { r.Ladder[1].Found = true }, Violated, `"this library" must have no flaw`},
		{func(r *Report, s *Tier) { s.Checks, r.Matrix[0].C3 = nil, Violated }, Violated, "violated.\nsim: no checker"},
	} {
		r := small(t)
		tier := &r.Tiers[0]
		tier.DoubleGrants, tier.Errors, tier.Checks[0].Verdict, r.Matrix[0].C1 = 0, nil, OK, OK
		c.change(r, tier)
		v, reasons := r.Judge()
		if all := strings.Join(reasons, "\n"); v != c.want || !strings.Contains(all, c.reason) || (all == "") != (v == OK) {
			t.Errorf("%s, %q; want %s, %q", v, all, c.want, c.reason)
		}
		headline := map[Verdict]string{OK: ">No violation found<", Undecided: ">Undecided<", Violated: ">A claim was violated<"}[v]
		if !strings.Contains(written(t, r, HTML), headline) {
			t.Errorf("%s: the page does not say %s", c.reason, headline)
		}
	}
}

func TestFormat(t *testing.T) {
	missed := Report{Controls: []Control{{}}, Ladder: []Rung{{Flaw: "stuck"}}}
	checks := []Check{{Claim: "C2", Verdict: Violated}, {Verdict: OK}, {Claim: "C1", Verdict: NotClaimed}, {Claim: "C2", Verdict: OK}}
	for _, c := range [][2]string{
		{number(1234567), "1,234,567"}, {number(-1234), "-1,234"}, {number(-123), "-123"},
		{span(0), "0"}, {span(999), "999 ns"}, {span(1500), "1.5 µs"}, {span(12345 * time.Microsecond), "12.3 ms"},
		{span(1204 * ms), "1.2 s"}, {span(3*time.Hour + 29*time.Second), "3 h 0 min"}, {moment(1234567890), "1.23456789 s"},
		{percent(0.99999), "> 99.9 %"}, {percent(0), "0 %"}, {percent(0.00001), "< 0.1 %"}, {percent(0.9876), "98.8 %"},
		{server("Redis server v=7.0.15 sha=00000000:0 bits=64"), "Redis 7.0.15"}, {server("Valkey server v=8.1.1"), "Valkey 8.1.1"},
		{missed.Totals().String(), "0 acquisitions, 0 faults of 0 kinds, 0 double grants, 0 stale writes; 0/2 controls caught"},
		{fmt.Sprint((&Report{Tiers: []Tier{{Checks: checks}}}).Claims()), "[{C1 not claimed} {C2 violated}]"},
	} {
		if c[0] != c[1] {
			t.Errorf("%q, want %q", c[0], c[1])
		}
	}
}
