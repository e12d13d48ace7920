package check

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/internal/test/require"
)

const plan = "tier sim\nnodes 5\nclients 6\nnames 1\nttl 1s\nmaxttl 1s\nduration 1m\n"

// parse reads a history in the notation of testdata/cases.txt.
func parse(t *testing.T, text string) (h history.Header, records []history.Record) {
	h = history.Header{Plan: plan, Lock: "redlock", Leases: true, Tokens: true, Progress: true, Cost: true}
	claims := map[string]*bool{"leases": &h.Leases, "tokens": &h.Tokens, "progress": &h.Progress, "cost": &h.Cost}
	for line := range strings.Lines(text) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "":
		case "plan":
			h.Plan += rest + "\n"
		case "without":
			*claims[rest] = false
		default:
			records = append(records, record(t, len(records)+1, line))
		}
	}
	return h, records
}

func record(t *testing.T, client int, line string) (r history.Record) {
	line, text, _ := strings.Cut(strings.TrimSpace(line), " : ")
	words := strings.Fields(line)
	fields := map[string]any{"kind": words[0], "client": client, "name": "x", "outcome": "ok", "text": text}
	for i, word := range words[1:] {
		key, value, named := strings.Cut(word, "=")
		if !named {
			key, value = []string{"call", "return", "end"}[i], word
		}
		switch key {
		case "call", "return", "end", "until", "freed", "minhold", "acquired", "granted":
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

// counted formats the findings of the results in the notation of testdata/cases.txt.
func counted(t *testing.T, results ...Result) string {
	var list []string
	for _, r := range results {
		kept, verdict := 0, True
		for kind, n := range r.Counts {
			list = append(list, strings.TrimSuffix(fmt.Sprintf("%s x%d", kind, n), " x1"))
			kept, verdict = kept+min(n, findingsPerKind), verdict.And(Finding{Kind: kind}.Verdict())
		}
		if len(r.Findings) != kept || r.Verdict != verdict || strings.Contains(fmt.Sprint(r.Findings), "%!") {
			t.Errorf("%+v, want %v and %d findings in sentences", r, verdict, kept)
		}
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// The checkers report each kind of violation and accept the near misses, whatever the order of the records.
func TestCases(t *testing.T) { judgeCases(t, "testdata/cases.txt", 0, "") }

// These cases cover histories that claim progress for each call.
func TestCasesOfEachCall(t *testing.T) { judgeCases(t, "testdata/calls.txt", time.Millisecond, "") }

// These checks need exact times, as simulations have them.
func TestCasesOfSimulations(t *testing.T) {
	judgeCases(t, "testdata/simulations.txt", time.Millisecond, "")
}

func TestCasesOfMinorTimingFindings(t *testing.T) {
	checkCases(t, "testdata/tolerance.txt", time.Millisecond, "", func(t *testing.T, h history.Header, records []history.Record) Summary {
		strict := Records(h, records, Tally{})
		if strict.Result("progress").Verdict != False && strict.Result("cost").Verdict != False {
			t.Error("the case passes the strict checks")
		}
		return Tolerant(h, records)
	})
}

// judgeCases is checkCases with the strict checks.
func judgeCases(t *testing.T, file string, roundTrip time.Duration, common string) {
	checkCases(t, file, roundTrip, common, func(_ *testing.T, h history.Header, records []history.Record) Summary {
		return Records(h, records, Tally{})
	})
}

// checkCases compares the findings of summarize with those of the cases in a file. Each case begins with the common lines.
func checkCases(t *testing.T, file string, roundTrip time.Duration, common string,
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
			const lastPhase = "\nrecover name=chaos/1 token=1\nrecover name=chaos/1/long token=1\nfinal name=chaos/1"
			h, records := parse(t, common+strings.ReplaceAll(body, "\t", "\n")+lastPhase)
			h.RoundTrip = roundTrip
			for range 2 {
				sum := summarize(t, h, records)
				var results []Result
				for _, name := range checkers {
					results = append(results, sum.Result(name))
				}
				if got := counted(t, results...); got != strings.TrimSpace(want) {
					t.Errorf("found %q, want %q: %+v", got, strings.TrimSpace(want), results)
				}
				if h.Plan != plan && checkers[0] != "complete" && sum.Result("complete").Verdict != True {
					t.Errorf("the case is none: %+v", sum.Result("complete"))
				}
				slices.Reverse(records)
			}
		})
	}
}

// Each claim depends on its own field of the header. A history with sets waives progress unless progress is claimed for
// each call.
func TestClaims(t *testing.T) {
	const all = "overlap C1, tokens C2, store C2, model C1, recovery C3, leftovers C3, progress C3, cost C4, complete , coverage "
	for text, waived := range map[string]string{
		"": "", "without leases": "overlap C1, ", "without tokens": "tokens C2, store C2, ",
		"without progress": "progress C3, ", "try set=2": "progress C3, ", "without cost": "cost C4, ",
	} {
		h, records := parse(t, text)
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
			t.Errorf("%q: claimed are %s", text, got)
		}
	}
}
