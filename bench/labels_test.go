package main

import (
	"encoding/json"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestLabelsDoNotChangeJSONNames(t *testing.T) {
	results := table{Suite: "contend"}
	results.set("2 waiters: wait", "redsync, brisk retries", "1", nil)
	const printed = "|  | redsync, fast retries |\n| --- | --- |\n| 2 waiters: wait time | 1 |\n"
	require.Contains(t, results.grid(), printed)
	require.Contains(t, results.refill(printed), printed)
	require.Contains(t, string(must(json.Marshal(results))),
		`"Columns":["redsync, brisk retries"],"Rows":[{"Name":"2 waiters: wait","Cells":{"redsync, brisk retries":`)
}

func TestRowsMatchesNamesAndLabels(t *testing.T) {
	for pattern, want := range map[string]bool{"is away for": true, "down for": true, "cluster": false} {
		r := must(parseArgs([]string{"maintenance", "--rows", pattern}))
		require.Equal(t, "--rows "+pattern, r.selects("a replica is away for 20 s"), want)
	}
}
