package report

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

var (
	overtakenWaiter = Finding{
		Kind: "overtaken", Claim: "C3", Text: "a: client 7 waited until 14.031875075s", Seed: 3, Replay: "redlock chaos replay sim-3.plan",
	}
	twoHolders = Finding{
		Kind: "double grant", Claim: "C1", Text: "a: granted twice", Seed: 4, Replay: "redlock chaos replay stack-4.plan",
	}
)

func passingTier(name string) Tier {
	return Tier{Name: name, Runs: 200, Checks: []Check{{Name: "tokens", Claim: "C2", Verdict: OK}}}
}

func failingTier(name, checker string, findings ...Finding) Tier {
	tier := passingTier(name)
	tier.Checks = append(tier.Checks, Check{Name: checker, Claim: findings[0].Claim, Verdict: Violated, Findings: findings})
	return tier
}

func warningTier() Tier {
	tier := passingTier("sim")
	tier.WarnedPlans = 1
	tier.Warnings = []Finding{overtakenWaiter}
	return tier
}

func invalidTier() Tier {
	tier := passingTier("processes")
	tier.InvalidPlans = 2
	tier.InjectionErrors = []string{"seed 9: no such process"}
	return tier
}

func uncoveredTier(name string) Tier {
	tier := passingTier(name)
	tier.Coverage = []Floor{{Name: "holds", Got: 3, Want: 20}}
	return tier
}

func mixedReport() *Report {
	return &Report{
		Command:  "redlock chaos --seed 3",
		Versions: Versions{Library: "v1"},
		Tiers:    []Tier{warningTier(), failingTier("stack", "overlap", twoHolders), invalidTier()},
		Skipped:  []Skip{{What: "tier docker", Why: "no daemon"}},
	}
}

// junitVerdict parses junit.xml, and returns the verdict that a CI system would show.
func junitVerdict(t *testing.T, text string) Verdict {
	t.Helper()
	var root struct {
		FailureCount int      `xml:"failures,attr"`
		ErrorCount   int      `xml:"errors,attr"`
		Failures     []string `xml:"testsuite>testcase>failure"`
		Errors       []string `xml:"testsuite>testcase>error"`
	}
	require.NoError(t, xml.Unmarshal([]byte(text), &root))
	if root.FailureCount != len(root.Failures) || root.ErrorCount != len(root.Errors) {
		t.Errorf("the counts do not match the test cases: %+v", root)
	}
	switch {
	case root.FailureCount > 0:
		return Violated
	case root.ErrorCount > 0:
		return Undecided
	}
	return OK
}

// The terminal output and all four files must contain the advice in want, and not the misleading text in unwanted.
func TestEveryOutputExplainsTheResult(t *testing.T) {
	tooMany := failingTier("sim", "progress", overtakenWaiter)
	tooMany.WarnedPlans = 5
	tooMany.TooManyWarnings = true
	for name, c := range map[string]struct {
		tier     Tier
		verdict  Verdict
		want     []string
		unwanted string
	}{
		"warning":           {warningTier(), OK, []string{"Passed with 1 warning", "--strict", overtakenWaiter.Replay}, "Failed"},
		"too many warnings": {tooMany, Violated, []string{"Failed: a waiter was overtaken by a later call (liveness)", "5 of 200 plans", "more than 1% of"}, "--strict"},
		"invalid plans":     {invalidTier(), OK, []string{"2 of 200 plans", "seed 9: no such process"}, "overloaded"},
		"slow processes":    {uncoveredTier("processes"), Undecided, []string{"overloaded", "--duration", "--tier sim,stack"}, "--ttl"},
		"slow simulation":   {uncoveredTier("sim"), Undecided, []string{"overloaded", "--duration"}, "--tier"},
		"slow nodes":        {uncoveredTier("nodes"), Undecided, []string{"overloaded", "--ttl"}, "--tier"},
	} {
		t.Run(name, func(t *testing.T) {
			r := &Report{Tiers: []Tier{c.tier}}
			dir := t.TempDir()
			require.NoError(t, Write(dir, r))
			outputs := map[string]string{"the terminal": r.Text()}
			for _, file := range []string{HTML, JSON, JUnit, Markdown} {
				outputs[file] = string(mustReadFile(t, dir, file))
			}
			if got := junitVerdict(t, outputs[JUnit]); got != c.verdict {
				t.Errorf("junit.xml says %s, want %s", got, c.verdict)
			}
			for output, text := range outputs {
				for _, want := range c.want {
					if !strings.Contains(text, want) {
						t.Errorf("%s lacks %q", output, want)
					}
				}
				if strings.Contains(text, c.unwanted) {
					t.Errorf("%s contains %q", output, c.unwanted)
				}
				if output != JSON && strings.Contains(text, "14.031875075s") {
					t.Errorf("%s does not round the time", output)
				}
			}
		})
	}
}

// A replay misses its coverage minimums. The advice mentions an overloaded machine only on a real-time tier, and never
// suggests --duration.
func TestReplayBlamesTheMachineOnlyInRealTime(t *testing.T) {
	for tier, want := range map[string]bool{"sim": false, "stack": false, "processes": true} {
		r := &Report{Command: "redlock chaos replay a.plan", Tiers: []Tier{uncoveredTier(tier)}}
		if text := r.Text(); strings.Contains(text, "overloaded") != want || strings.Contains(text, "--duration") {
			t.Errorf("wrong advice on the tier %s:\n%s", tier, text)
		}
	}
}

func TestMostSevereFindingComesFirst(t *testing.T) {
	s := summarise(&Report{
		Tiers: []Tier{
			failingTier("sim", "progress", slices.Repeat([]Finding{overtakenWaiter}, 50)...),
			failingTier("stack", "overlap", twoHolders),
		},
		Timelines: []Timeline{
			{Title: "no findings"},
			{Title: "overtaken waiter", Marks: []Mark{{Text: overtakenWaiter.Text}}},
			{Title: "two holders", Marks: []Mark{{Text: twoHolders.Text}}},
		},
	})
	if want := "Failed: two clients held the same lock (mutual exclusion)"; s.Headline != want {
		t.Errorf("the headline is %q, want %q", s.Headline, want)
	}
	if got := s.examples(); len(got) != 2 || got[0].Finding != twoHolders {
		t.Errorf("the examples are %v, want the two holders and one overtaken waiter", got)
	}
	if got := s.Drawings()[0].Title; got != "two holders" {
		t.Errorf("the first timeline is %q", got)
	}
}

// Markup and control characters in a run's text must not break junit.xml, and may appear in summary.md only as code.
func TestTextFromTheRunStaysPlain(t *testing.T) {
	const markup = "`\n\n# <b>@team</b> ]]> \x00\x1b\xff\ufffe"
	finding := Finding{Claim: markup, Text: markup, Replay: markup}
	tier := failingTier(markup, markup, finding)
	tier.Warnings = []Finding{finding}
	tier.InvalidPlans = 1
	tier.InjectionErrors = []string{markup}
	tier.Errors = []string{markup}
	r := &Report{Command: markup, Versions: Versions{Library: markup}, Tiers: []Tier{tier}, Skipped: []Skip{{markup, markup, true}}}
	if got := junitVerdict(t, mustRenderFile(t, r, JUnit)); got != Violated {
		t.Errorf("junit.xml says %s", got)
	}
	for line := range strings.Lines(mustRenderFile(t, r, Markdown)) {
		if strings.HasPrefix(line, "    ") {
			continue
		}
		for i, part := range strings.Split(line, "``") {
			if isCode := i%2 == 1; !isCode && strings.Contains(part, "@team") {
				t.Errorf("summary.md has markup outside of code: %q", line)
			}
		}
	}
	if got := codeCell("a|b"); strings.Contains(got, "|") {
		t.Errorf("%s ends its table cell", got)
	}
}

// GitHub limits a step summary to 1 MiB. A truncated summary must still contain the replay command.
func TestMarkdownFitsInAStepSummary(t *testing.T) {
	r := mixedReport()
	r.Tiers[0].Errors = slices.Repeat([]string{strings.Repeat("𝄞", 3000)}, 150)
	text := string(summarise(r).markdown())
	if len(text) >= 1<<20 || !strings.Contains(text, twoHolders.Replay) || !strings.Contains(text, "truncated") {
		t.Errorf("summary.md has %d bytes: %.1000s", len(text), text)
	}
}

func TestRoundTimes(t *testing.T) {
	for text, want := range map[string]string{
		"from 1.145859355s to 1m1.950141452s: 786.698568ms, (4.061904ms).": "from 1.146s to 1m1.95s: 787ms, (4.06ms).",
		`after "15.286004947s +513.904461ms node 1,3 pause"`:               `after "15.286s +514ms node 1,3 pause"`,
		"granted at 2.000012345s, held until 2.000043219s":                 "granted at 2.00001s, held until 2.00004s",
		"jobs/1.23456s: token 00 of 90s":                                   "jobs/1.23456s: token 00 of 90s",
	} {
		if got := roundTimes(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A timeline that is limited to 10 records must zoom to the overlap of two holders, not to the start of its mark.
func TestNarrowedTimelineKeepsTheOverlap(t *testing.T) {
	line := Timeline{Window: Window{0, 1000 * ms}, Marks: []Mark{{Name: "a", From: ms, To: 950 * ms}}}
	line.Records = append(line.Records, holdRecord(1, ms, 950*ms), holdRecord(2, 900*ms, 910*ms))
	for at := ms; at < line.To; at += 10 * ms {
		unrelated := holdRecord(3, at, at+ms)
		unrelated.Name = "b"
		line.Records = append(line.Records, unrelated)
	}
	if d := line.draw("t", 10); !d.Cut || len(d.Doubles) != 1 {
		t.Errorf("the window %v shows %d overlaps, want 1", d.Window, len(d.Doubles))
	}
}
