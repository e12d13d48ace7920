package check

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/require"
)

const defaultPlan = "tier sim\nnodes 5\nclients 6\nnames 1\nttl 1s\nmaxttl 1s\nduration 1m\n"

// mustParseHistory parses a history in the notation of testdata/cases.txt.
func mustParseHistory(t *testing.T, text string) (h history.Header, records []history.Record) {
	h = history.Header{Plan: defaultPlan, Lock: "redlock", Leases: true, Tokens: true, Progress: true, Cost: true}
	claims := map[string]*bool{"leases": &h.Leases, "tokens": &h.Tokens, "progress": &h.Progress, "cost": &h.Cost}
	for line := range strings.Lines(text) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "":
		case "plan":
			h.Plan += rest + "\n"
		case "without":
			*claims[rest] = false
		default:
			records = append(records, mustParseRecord(t, len(records)+1, line))
		}
	}
	return h, records
}

func mustParseRecord(t *testing.T, client int, line string) (r history.Record) {
	line, text, _ := strings.Cut(strings.TrimSpace(line), " : ")
	words := strings.Fields(line)
	fields := map[string]any{"kind": words[0], "client": client, "name": "x", "outcome": "ok", "text": text}
	for i, word := range words[1:] {
		key, value, named := strings.Cut(word, "=")
		if !named {
			key, value = []string{"call", "return", "end"}[i], word
		}
		switch key {
		case "call", "return", "end", "until", "freed", "minhold", "acquired", "granted", "timeout", "opened", "failed":
			if !strings.ContainsAny(value, "smh") {
				value += "ms"
			}
			d, err := time.ParseDuration(value)
			require.NoError(t, err)
			if fields[key] = d; key == "end" {
				fields["until"], fields["freed"] = d, d
			}
		case "name", "how", "mode", "outcome":
			fields[key] = value
		case "names", "features":
			fields[key] = strings.Split(value, ",")
		case "once", "early":
			fields[key] = value == "true"
		case "nodes":
			fields[key] = json.RawMessage("[" + value + "]")
		default:
			fields[key] = json.Number(value)
		}
	}
	if words[0] == "hold" {
		r.How = history.Released
	}
	data, err := json.Marshal(fields)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &r))
	return r
}

// findingCounts formats the findings of the results as in "double grant x2, idle". It also fails the test if a result's
// verdict or list of findings is inconsistent with its counts, or if a liveness finding is inconsistent with its text.
func findingCounts(t *testing.T, results ...Result) string {
	var list []string
	for _, r := range results {
		kept, verdict := 0, True
		for kind, n := range r.Counts {
			list = append(list, strings.TrimSuffix(fmt.Sprintf("%s x%d", kind, n), " x1"))
			kept, verdict = kept+min(n, findingsPerKind), verdict.And(Finding{Kind: kind}.Verdict())
		}
		if len(r.Findings) != kept || r.Verdict != verdict || strings.Contains(fmt.Sprint(r.Findings), "%!") {
			t.Errorf("got %+v, want verdict %v and %d findings without formatting errors", r, verdict, kept)
		}
		if r.Claim == C3 {
			for _, f := range r.Findings {
				assertLocatedAsDescribed(t, f)
			}
		}
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// These patterns match the ways in which the text of a liveness finding describes an interval.
var (
	startAndEnd    = regexp.MustCompile(`from (\d\S*s) to (\d\S*s)`)
	lengthAndStart = regexp.MustCompile(`for (\d\S*s) starting at (\d\S*s)`)
	lengthOnly     = regexp.MustCompile(`waited for (\d\S*s)`)
)

// assertLocatedAsDescribed fails the test if the text of a finding describes another interval or lock than its fields,
// which the timeline of a report marks.
func assertLocatedAsDescribed(t *testing.T, f Finding) {
	parse := func(text string) time.Duration {
		d, err := time.ParseDuration(text)
		require.NoError(t, err)
		return d
	}
	length := f.To - f.From
	agrees := true
	if m := startAndEnd.FindStringSubmatch(f.Text); m != nil {
		agrees = f.From == parse(m[1]) && f.To == parse(m[2]) && slices.Contains(strings.Fields(strings.ReplaceAll(f.Text, ":", " ")), f.Name)
	} else if m := lengthAndStart.FindStringSubmatch(f.Text); m != nil {
		agrees = length.Round(time.Millisecond) == parse(m[1]) && f.From.Round(time.Millisecond) == parse(m[2])
	} else if m := lengthOnly.FindStringSubmatch(f.Text); m != nil {
		agrees = length == parse(m[1])
	}
	if !agrees {
		t.Errorf("the finding marks %q from %v to %v, but says: %s", f.Name, f.From, f.To, f.Text)
	}
}

// These are values for Header.RoundTrip, which selects the progress checks.
const (
	noRoundTrip        = 0                // Progress is checked only for each lock.
	simulatedRoundTrip = time.Millisecond // Progress is also checked for each call.
)

// The checkers report each kind of violation and accept the near misses, whatever the order of the records.
func TestCases(t *testing.T) { runStrictCases(t, "testdata/cases.txt", noRoundTrip, "") }

// If a history records its round-trip time, each call must be served promptly and in order.
func TestCasesOfEachCall(t *testing.T) {
	runStrictCases(t, "testdata/calls.txt", simulatedRoundTrip, "")
}

// These cases cover the checks that need exact times and therefore apply only to simulations.
func TestCasesOfSimulations(t *testing.T) {
	runStrictCases(t, "testdata/simulations.txt", simulatedRoundTrip, "")
}

// A stalled machine makes a liveness finding inconclusive, but only if it was stalled for most of the relevant time.
func TestCasesOfStalls(t *testing.T) {
	runStrictCases(t, "testdata/stalls.txt", simulatedRoundTrip, "")
}

// Every case fails the strict checks. Tolerant must drop the minor timing findings and keep the serious findings.
func TestCasesOfMinorTimingFindings(t *testing.T) {
	runCases(t, "testdata/tolerance.txt", simulatedRoundTrip, "", func(t *testing.T, h history.Header, records []history.Record) Summary {
		strict := Records(h, records, Tally{})
		if strict.Result("progress").Verdict != False && strict.Result("cost").Verdict != False {
			t.Error("the case passes the strict checks")
		}
		return Tolerant(h, records)
	})
}

// runStrictCases is runCases with the strict checks.
func runStrictCases(t *testing.T, file string, roundTrip time.Duration, common string) {
	runCases(t, file, roundTrip, common, func(_ *testing.T, h history.Header, records []history.Record) Summary {
		return Records(h, records, Tally{})
	})
}

// runCases runs each case of a file as a subtest, and compares the findings of summarize with the expected findings. It
// prepends the common lines to each case, and checks the records in both their original and reverse order.
func runCases(t *testing.T, file string, roundTrip time.Duration, common string,
	summarize func(*testing.T, history.Header, []history.Record) Summary,
) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var checkers []string
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\n\t", "\t")) {
		head, body, _ := strings.Cut(line, "\t")
		name, want, isCase := strings.Cut(head, " ->")
		if strings.HasPrefix(line, "==") {
			checkers = strings.Fields(line)[1:]
		}
		if !isCase || strings.HasPrefix(line, "#") {
			continue
		}
		t.Run(checkers[0]+"/"+name, func(t *testing.T) {
			const recoveryPhase = "\nrecover name=chaos/1 token=1\nrecover name=chaos/1/long token=1\nfinal name=chaos/1"
			h, records := mustParseHistory(t, common+strings.ReplaceAll(body, "\t", "\n")+recoveryPhase)
			h.RoundTrip = roundTrip
			for range 2 {
				sum := summarize(t, h, records)
				var results []Result
				for _, name := range checkers {
					results = append(results, sum.Result(name))
				}
				if got := findingCounts(t, results...); got != strings.TrimSpace(want) {
					t.Errorf("found %q, want %q: %+v", got, strings.TrimSpace(want), results)
				}
				if h.Plan != defaultPlan && checkers[0] != "complete" && sum.Result("complete").Verdict != True {
					t.Errorf("the case's history is invalid or incomplete: %+v", sum.Result("complete"))
				}
				slices.Reverse(records)
			}
		})
	}
}

// Each header flag waives only its own checkers. A multi-lock waives the progress checker unless the history is checked
// call by call. The table maps a history to the "checker property" entries that it removes from the list.
func TestWaivedCheckers(t *testing.T) {
	const all = "overlap C1, tokens C2, store C2, model C1, recovery C3, leftovers C3, progress C3, cost C4, complete , coverage "
	for text, waived := range map[string]string{
		"": "", "without leases": "overlap C1, ", "without tokens": "tokens C2, store C2, ",
		"without progress": "progress C3, ", "try set=2": "progress C3, ", "without cost": "cost C4, ",
	} {
		h, records := mustParseHistory(t, text)
		var claimed []string
		for _, r := range Records(h, records, Tally{}).Results {
			if !r.Waived {
				claimed = append(claimed, r.Name+" "+string(r.Claim))
			}
		}
		want := strings.Replace(all, waived, "", 1)
		if !h.Leases {
			want = strings.Replace(want, "model C1", "model C2", 1)
		}
		if got := strings.Join(claimed, ", "); got != want {
			t.Errorf("%q: enforced checkers are %q, want %q", text, got, want)
		}
	}
}
