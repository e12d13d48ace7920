package main

import (
	"encoding/json"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestLabelsDoNotChangeJSONNames(t *testing.T) {
	results := table{Suite: "outage"}
	results.set("servers stopped (SIGSTOP)", "redsync, brisk retries", "1", nil)
	const printed = "|  | redsync, fast retries |\n| --- | --- |\n| Servers suspended (SIGSTOP) | 1 |\n"
	require.Contains(t, results.grid(), printed)
	require.Contains(t, results.refill(printed), printed)
	require.Contains(t, string(must(json.Marshal(results))),
		`"Columns":["redsync, brisk retries"],"Rows":[{"Name":"servers stopped (SIGSTOP)","Cells":{"redsync, brisk retries":`)
}

func TestRowsMatchesNamesAndLabels(t *testing.T) {
	for pattern, expected := range map[string]int{"in use": 4, "Utilization": 4, "overrun": 8, "overrun|overload": 13} {
		r := must(parseArgs([]string{"turns", "--rows", pattern}))
		selected := 0
		for _, row := range turnsRows {
			if r.selects(row.name) {
				selected++
			}
		}
		if selected != expected {
			t.Errorf("--rows %q selects %d rows, want %d", pattern, selected, expected)
		}
	}
}
