package main

import (
	"regexp"
	"strings"
)

// label returns the printed label for a row or column name. The names themselves identify results in the --json output,
// so they must not change. Suites without an entry in labels print their names as they are.
func (t *table) label(name string) string {
	replacer := labels[t.Suite]
	if replacer == nil {
		return name
	}
	label := replacer.Replace(name)
	if alwaysLowerCase.MatchString(label) {
		return label
	}
	return firstLetter.ReplaceAllStringFunc(label, strings.ToUpper)
}

// selects reports whether --rows matches a row's name or its printed label.
func (r *run) selects(name string) bool {
	return r.rows.MatchString(name) || r.rows.MatchString(r.label(name))
}

var (
	firstLetter     = regexp.MustCompile(`^[a-z]`)
	alwaysLowerCase = regexp.MustCompile(`^(redsync|redislock|rueidislock|p50)`)
)

// labels lists, for each suite, the phrases in row and column names that are printed differently.
var labels = map[string]*strings.Replacer{
	"arrivals": strings.NewReplacer(
		"ratio of p50", "p50 ratio",
		"nodes' CPU", "server CPU",
	),
	"cluster": strings.NewReplacer(
		"cluster of three", "three-master cluster",
		"cluster of nine", "nine-master cluster",
		"the same, goroutines per group", "nine-master cluster, goroutines per group",
	),
	"contend": strings.NewReplacer(
		"brisk retries", "fast retries",
		": per second", ": acquisitions/s",
		": acquisitions per second", ": acquisitions/s",
		": wait", ": wait time",
		"by more than one", "by multiple calls",
		": commands", ": scripts; commands",
		"two held it at once", "mutual exclusion violations",
	),
	"faults": strings.NewReplacer(
		"all five well", "all five nodes healthy",
		"one 50 ms away in each direction", "one node delayed by 50 ms each way",
		"one stopped", "one node suspended",
		"two killed", "two nodes killed",
		"three killed", "three nodes killed",
		"the answer", "result",
		"goroutines at most", "peak goroutines",
		"keys left", "keys remaining",
		"one node 50 ms away", "one node delayed by 50 ms",
		"attempts, cancelled at random moments", "randomly cancelled attempts",
	),
	"footprint": strings.NewReplacer(
		"added to the binary, MB", "binary size increase (MB)",
		"allocated at initialisation, MB", "allocated at initialization (MB)",
		"idle: a server's commands per second", "idle commands/s per server",
	),
	"ladder": strings.NewReplacer(
		"what goes wrong", "failure mode",
	),
	"long": strings.NewReplacer(
		"votes again after, s", "time until the node votes (s)",
		"pause of other locks, ms", "downtime for other locks (ms)",
		"second holders", "mutual exclusion violations",
		"not resumed", "leases not resumed",
	),
	"maintenance": strings.NewReplacer(
		"no new lock for, s", "downtime (s)",
		"aim: none lost, and a pause of at most", "target: maximum downtime with no locks lost",
		"one Redis with persistence restarts in 3 s", "single server with persistence, 3 s restart",
		"is away for", "down for",
		"a cluster's servers restart in turn", "cluster, rolling restart",
		"a cluster's masters fail over in turn", "cluster, rolling failover of all masters",
	),
	"throughput": strings.NewReplacer(),
}
