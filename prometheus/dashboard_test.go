package redlockprometheus_test

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// findCaptures returns the first capture group of every match of pattern in text.
func findCaptures(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// The dashboard queries only exported metrics and labels, and every exported metric appears on the dashboard.
func TestDashboard(t *testing.T) {
	dashboard, _ := os.ReadFile("dashboard.json")
	exported, _ := os.ReadFile("testdata/observed.txt") // TestObserve compares this file with the collector's output.
	queries := findCaptures(`"(?:expr|query)":\s*"((?:[^"\\]|\\.)*)"`, string(dashboard))
	queries = slices.DeleteFunc(queries, func(q string) bool { return q == "prometheus" }) // the data source type
	if !json.Valid(dashboard) || len(queries) < 10 {
		t.Fatalf("the dashboard is invalid JSON or has too few queries (%d)", len(queries))
	}
	for _, q := range queries {
		if !matchesExportedSeries(q, string(exported)) {
			t.Errorf("%s: want exactly one exported metric, and only its labels", q)
		}
	}
	for _, name := range findCaptures(`# TYPE (\w+)`, string(exported)) {
		if !slices.ContainsFunc(queries, func(q string) bool { return strings.Contains(q, name) }) {
			t.Errorf("%s is exported but missing from the dashboard", name)
		}
	}
	// As a negative control, queries with an unknown metric or label must be detected.
	for _, q := range []string{"redlock_locks", `redlock_node_up{host=\"a\"}`, "sum by (le, lock) (redlock_hold_seconds_bucket)", "up"} {
		if matchesExportedSeries(q, string(exported)) {
			t.Errorf("the invalid query %s was accepted", q)
		}
	}
}

// matchesExportedSeries reports whether a JSON-escaped query uses exactly one redlock metric, and whether that metric
// and all labels in the query appear in the exported text.
func matchesExportedSeries(q, exported string) bool {
	names := findCaptures(`\b(redlock_\w+)`, q)
	if len(names) != 1 {
		return false
	}
	series := findCaptures(`(?m)^(`+names[0]+`\b.*)`, exported)
	exportedLabels := append(findCaptures(`(\w+)="`, strings.Join(series, "")), "job", "instance") // the scraper adds these
	matcherLabels := findCaptures(`(\w+)=~?\\"`, q)
	groupingLabels := findCaptures(`(\w+)`, strings.Join(findCaptures(`\bby \(([^)]*)\)`, q), ","))
	queriedLabels := append(matcherLabels, groupingLabels...)
	isUnknown := func(label string) bool { return !slices.Contains(exportedLabels, label) }
	return len(series) > 0 && !slices.ContainsFunc(queriedLabels, isUnknown)
}

// An operator must be able to distinguish a healthy deployment from one that Prometheus does not scrape.
func TestDashboardDoesNotShowMissingMetricsAsHealthy(t *testing.T) {
	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Instant bool }
			FieldConfig struct {
				Defaults struct {
					NoValue    string
					Thresholds struct{ Steps []struct{ Color string } }
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(mustReadFile(t, "dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	statPanels := 0
	for _, panel := range dashboard.Panels {
		defaults := panel.FieldConfig.Defaults
		if defaults.NoValue != "" {
			t.Errorf("%s: missing data is shown as %q", panel.Title, defaults.NoValue)
		}
		if panel.Type != "stat" {
			continue
		}
		statPanels++
		if defaults.Thresholds.Steps[0].Color == "green" {
			t.Errorf("%s: the base threshold is green, and Grafana applies it to missing data", panel.Title)
		}
		if !panel.Targets[0].Instant {
			t.Errorf("%s: a range query keeps showing the last value after the metric disappears", panel.Title)
		}
	}
	if statPanels == 0 {
		t.Error("the dashboard has no stat panels")
	}
}
