package redlockprometheus_test

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// find returns what the first group of the pattern matches in the text, each time.
func find(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// Each metric that the dashboard queries is exported, with the labels by which it is
// queried; and each that is exported is on the dashboard.
func TestDashboard(t *testing.T) {
	dashboard, _ := os.ReadFile("dashboard.json")
	page, _ := os.ReadFile("testdata/observed.txt") // what a scraper sees, says TestObserve
	queries := find(`"(?:expr|query)":\s*"((?:[^"\\]|\\.)*)"`, string(dashboard))
	queries = slices.DeleteFunc(queries, func(q string) bool { return q == "prometheus" }) // the kind of source
	if !json.Valid(dashboard) || len(queries) < 10 {
		t.Fatalf("no JSON, or only %d queries", len(queries))
	}
	for _, q := range queries {
		if !answered(q, string(page)) {
			t.Errorf("%s: not one metric of ours, or labels that it has not", q)
		}
	}
	for _, name := range find(`# TYPE (\w+)`, string(page)) {
		if !slices.ContainsFunc(queries, func(q string) bool { return strings.Contains(q, name) }) {
			t.Errorf("%s is exported, and not on the dashboard", name)
		}
	}
	for _, q := range []string{"redlock_locks", `redlock_node_up{host=\"a\"}`, "sum by (le, lock) (redlock_hold_seconds_bucket)", "up"} {
		if answered(q, string(page)) {
			t.Errorf("the fault of %s is not found", q)
		}
	}
}

// answered reports whether the page has all that a query asks for, which is quoted as in JSON.
func answered(q, page string) bool {
	names := find(`\b(redlock_\w+)`, q)
	if len(names) != 1 {
		return false
	}
	series := find(`(?m)^(`+names[0]+`\b.*)`, page)
	has := append(find(`(\w+)="`, strings.Join(series, "")), "job", "instance") // the scraper adds these
	asked := append(find(`(\w+)=~?\\"`, q), find(`(\w+)`, strings.Join(find(`\bby \(([^)]*)\)`, q), ","))...)
	return len(series) > 0 && !slices.ContainsFunc(asked, func(label string) bool { return !slices.Contains(has, label) })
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
	if err := json.Unmarshal([]byte(readFile(t, "dashboard.json")), &dashboard); err != nil {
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
