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
	_ "github.com/quorumlock/redlock/internal/test/cleanenv"
	"github.com/quorumlock/redlock/internal/test/require"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

const ms = time.Millisecond

// ampleRecordLimit is high enough that draw does not narrow the small timelines of these tests.
const ampleRecordLimit = 9

func mustReadFile(t *testing.T, path ...string) []byte {
	text, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return text
}

// mustLoadSampleReport returns a report with one entry of each kind and a violation.
func mustLoadSampleReport(t *testing.T) (r *Report) {
	require.NoError(t, json.Unmarshal(mustReadFile(t, "testdata", JSON), &r))
	return r
}

// mustLoadReportWithTimeline returns the sample report with a timeline of one second, at one pixel per millisecond. The
// history has everything that can be drawn, and some records outside the window.
func mustLoadReportWithTimeline(t *testing.T) *Report {
	h, records, err := history.ReadAll(bytes.NewReader(mustReadFile(t, "testdata", "timeline.jsonl")))
	plan, planErr := fault.ParsePlan(h.Plan)
	require.NoError(t, errors.Join(err, planErr))
	r := mustLoadSampleReport(t)
	timeline := &r.Timelines[0]
	timeline.Window = Window{time.Second, 2 * time.Second}
	timeline.Plan = plan
	timeline.Records = records
	timeline.Marks = append(timeline.Marks,
		Mark{Name: "b", From: 1100 * ms, To: 1200 * ms, Text: "Of one name."},
		Mark{From: 1900 * ms, To: 1900 * ms, Text: "Of none."})
	r.Matrix = append(r.Matrix, Cell{Fault: "cut", Config: "guard off", C1: NotClaimed, C2: OK, C3: OK, C4: "odd", Availability: 1})
	return r
}

// mustRenderFile writes a report and returns the content of the named file.
func mustRenderFile(t *testing.T, r *Report, name string) string {
	dir := filepath.Join(t.TempDir(), "new")
	require.NoError(t, Write(dir, r))
	return string(mustReadFile(t, dir, name))
}

// Programs read the summary and people read the page, so golden files make any change of either visible. Open
// testdata/report.html to look at the page.
func TestWrite(t *testing.T) {
	for name, r := range map[string]*Report{JSON: mustLoadSampleReport(t), HTML: mustLoadReportWithTimeline(t), JUnit: mixedReport(), Markdown: mixedReport()} {
		got := mustRenderFile(t, r, name)
		if *update {
			require.NoError(t, os.WriteFile(filepath.Join("testdata", name), []byte(got), 0o644))
		}
		if got != string(mustReadFile(t, "testdata", name)) {
			t.Errorf("%s has changed: go test ./chaos/report -update, then git diff", name)
		}
	}
	file := filepath.Join("testdata", JSON)
	if err := Write(file, mustLoadSampleReport(t)); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("error %v, want one that names %s", err, file)
	}
}

// The worst verdict of any part becomes the verdict of the run, and every reason is reported.
func TestJudge(t *testing.T) {
	for _, c := range []struct {
		change func(*Report, *Tier)
		want   Verdict
		reason string
	}{
		{func(*Report, *Tier) {}, OK, ""},
		{func(r *Report, _ *Tier) { *r = Report{} }, Undecided, "No tests were run."},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = Violated }, Violated, "sim: overlap (C1): violated."},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = Undecided }, Undecided, "sim: overlap (C1): the result is undecided."},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = "" }, Undecided, "the result is undecided"},
		{func(_ *Report, s *Tier) { s.Checks[0].Verdict = NotClaimed }, OK, ""},
		{func(_ *Report, s *Tier) { s.Errors = []string{"seed 7: heal: no port"} }, Undecided, "seed 7: heal: no port"},
		{func(_ *Report, s *Tier) { s.Checks = nil }, Undecided, "sim: no checks were run."},
		{func(_ *Report, s *Tier) { s.Coverage[0].Got = 1000 }, OK, ""},
		{func(_ *Report, s *Tier) { s.Coverage[0].Got = 999 }, Undecided, "999 acquisitions, at least 1,000 required"},
		{func(_ *Report, s *Tier) { s.DoubleGrants = 2 }, Violated, "2 double grants"},
		{func(_ *Report, s *Tier) { s.StaleWrites = 1 }, Violated, "1 stale write"},
		{func(r *Report, _ *Tier) { r.Skipped[0].Failed = true }, Undecided, "docker could not be run"},
		{func(r *Report, _ *Tier) { r.Matrix[0].C2 = Violated }, Violated, "C2 under pause"},
		{func(r *Report, _ *Tier) { r.Matrix[0].C4 = Violated }, Violated, "C4 under pause"},
		{func(r *Report, _ *Tier) { r.Controls[0].Caught = false }, Undecided, `"minority" was not caught`},
		{func(r *Report, _ *Tier) { r.Ladder[0].Found = false }, Undecided, `"SETNX" was not found`},
		{func(r *Report, _ *Tier) { r.Ladder[1].Found = true }, Violated, `"this library" is expected to pass`},
		{func(r *Report, s *Tier) { s.Checks, r.Matrix[0].C3 = nil, Violated }, Violated, "violated.\nsim: no checks"},
	} {
		r := mustLoadSampleReport(t)
		tier := &r.Tiers[0]
		// Make the sample report pass, so that only the change affects the verdict.
		tier.DoubleGrants = 0
		tier.Errors = nil
		tier.Checks[0].Verdict = OK
		r.Matrix[0].C1 = OK
		c.change(r, tier)
		v, reasons := r.Judge()
		if all := strings.Join(reasons, "\n"); v != c.want || !strings.Contains(all, c.reason) || (all == "") != (v == OK) {
			t.Errorf("%s, %q; want %s, %q", v, all, c.want, c.reason)
		}
		if got := junitVerdict(t, mustRenderFile(t, r, JUnit)); got != v {
			t.Errorf("%s: junit.xml says %s, want %s", c.reason, got, v)
		}
		headline := map[Verdict]string{
			OK:        ">No violation found<",
			Undecided: `<h1><span class="mark undecided">Undecided`,
			Violated:  `<h1><span class="mark violated">Failed: `,
		}[v]
		if !strings.Contains(mustRenderFile(t, r, HTML), headline) {
			t.Errorf("%s: the page does not say %s", c.reason, headline)
		}
	}
}

func TestFormat(t *testing.T) {
	missed := Report{Controls: []Control{{}}, Ladder: []Rung{{Flaw: "stuck"}}}
	checks := []Check{{Claim: "C2", Verdict: Violated}, {Verdict: OK}, {Claim: "C1", Verdict: NotClaimed}, {Claim: "C2", Verdict: OK}}
	for _, c := range []struct{ got, want string }{
		{number(1234567), "1,234,567"}, {number(-1234), "-1,234"}, {number(-123), "-123"},
		{formatDuration(0), "0"}, {formatDuration(999), "999 ns"}, {formatDuration(1500), "1.5 µs"}, {formatDuration(12345 * time.Microsecond), "12.3 ms"},
		{formatDuration(1204 * ms), "1.2 s"}, {formatDuration(3*time.Hour + 29*time.Second), "3 h 0 min"}, {formatTime(1234567890), "1.23456789 s"},
		{percent(0.99999), "> 99.9 %"}, {percent(0), "0 %"}, {percent(0.00001), "< 0.1 %"}, {percent(0.9876), "98.8 %"},
		{formatServerVersion("Redis server v=7.0.15 sha=00000000:0 bits=64"), "Redis 7.0.15"}, {formatServerVersion("Valkey server v=8.1.1"), "Valkey 8.1.1"},
		{missed.Totals().String(), "0 acquisitions, 0 faults of 0 kinds, 0 double grants, 0 stale writes; 0/2 negative controls caught"},
		{fmt.Sprint((&Report{Tiers: []Tier{{Checks: checks}}}).Claims()), "[{C1 not claimed} {C2 violated}]"},
	} {
		if c.got != c.want {
			t.Errorf("%q, want %q", c.got, c.want)
		}
	}
}

func holdRecord(client int, from, to time.Duration) history.Record {
	return history.Record{Kind: history.Hold, Client: client, Name: "a", Call: from, Return: from, End: to, How: history.Released}
}

// Worst selects the one-second window around the earliest violation, or else the window with the most faults.
func TestWorst(t *testing.T) {
	noFaults := []history.Record{holdRecord(1, 10*ms, 20*ms), holdRecord(2, 20*ms, 9000*ms)}
	faults := noFaults
	for _, at := range []time.Duration{1000, 5000, 5300, 5600, 5900, 8000} {
		faults = append(faults, history.Record{Kind: history.Fault, Call: at * ms})
	}
	doubleGrant := append(faults, holdRecord(3, 8900*ms, 8950*ms))
	for name, c := range map[string]struct {
		records  []history.Record
		marks    []Mark
		from, to time.Duration
		why      string
	}{
		"no faults":        {noFaults, nil, 0, 1000 * ms, "no fault"},
		"faults":           {faults, nil, 4950 * ms, 5950 * ms, "most faults (3)"},
		"two holders":      {doubleGrant, nil, 8000 * ms, 9000 * ms, "client 2 and client 3 both held lock a for 50 ms"},
		"a mark before it": {doubleGrant, []Mark{{From: 7000 * ms, To: 7000 * ms, Text: "a stale write"}}, 6500 * ms, 7500 * ms, "a stale write"},
		"at the beginning": {noFaults, []Mark{{From: ms}}, 0, 1000 * ms, ""},
		"nothing":          {nil, nil, 0, 1000 * ms, "no fault"},
	} {
		w, why := Worst(c.records, c.marks, time.Second)
		if w != (Window{c.from, c.to}) || !strings.Contains(why, c.why) {
			t.Errorf("%s: %v, %s; want %v to %v, %s", name, w, why, c.from, c.to, c.why)
		}
	}
}

func TestEveryFaultHasACSSClass(t *testing.T) {
	for _, kind := range fault.Kinds() {
		if faultClasses[kind] == "" {
			t.Errorf("%s needs an entry in faultClasses", kind)
		}
	}
}

// The chart does not show why a lock remains unavailable after its release, so the tooltip and the table must.
func TestMinHoldIsNamed(t *testing.T) {
	h := holdRecord(1, 100*ms, 300*ms)
	h.MinHold = 500 * ms
	d := Timeline{Window: Window{0, time.Second}, Records: []history.Record{h}}.draw("t", ampleRecordLimit)
	for _, text := range []string{d.Holds[0].Title, fmt.Sprint(d.Rows[0])} {
		if !strings.Contains(text, "MinHold 500 ms") {
			t.Errorf("no MinHold in %q", text)
		}
	}
}

// The labels of tokens omit common leading digits, unless that would mislead.
func TestTokenLabels(t *testing.T) {
	for want, tokens := range map[string][2]uint64{
		"…123 …456":                     {17950000000123, 17950000000456},
		"17950000000123 27950000000456": {17950000000123, 27950000000456},
		"8 12":                          {8, 12},
		"99999 100000":                  {99999, 100000},
	} {
		a, b := holdRecord(1, 100*ms, 300*ms), holdRecord(2, 400*ms, 600*ms)
		a.Token, b.Token = tokens[0], tokens[1]
		d := Timeline{Window: Window{0, time.Second}, Records: []history.Record{a, b}}.draw("t", ampleRecordLimit)
		if got := d.Holds[0].Label + " " + d.Holds[1].Label; got != want {
			t.Errorf("%v: %s, want %s", tokens, got, want)
		}
	}
}

// The expected value lists the tick labels of the timeline's time axis for each window.
func TestRuler(t *testing.T) {
	for w, want := range map[Window]string{
		{0, 1000 * ms}:           "0 s 0.1 s 0.2 s 0.3 s 0.4 s 0.5 s 0.6 s 0.7 s 0.8 s 0.9 s 1 s",
		{7 * ms, 12 * ms}:        "0.007 s 0.0075 s 0.008 s 0.0085 s 0.009 s 0.0095 s 0.01 s 0.0105 s 0.011 s 0.0115 s 0.012 s",
		{30 * time.Second, 41e9}: "30 s 31 s 32 s 33 s 34 s 35 s 36 s 37 s 38 s 39 s 40 s 41 s",
		// An empty window must not make the ruler loop forever.
		{5, 5}: "0.000000005 s 0.000000006 s",
	} {
		var got []string
		for _, tick := range (Timeline{Window: w}).draw("t", ampleRecordLimit).Ticks {
			got = append(got, tick.Label)
		}
		if all := strings.Join(got, " "); all != want {
			t.Errorf("%v: %s, want %s", w, all, want)
		}
	}
}
