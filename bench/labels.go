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
	"bystanders": strings.NewReplacer(
		"a free name after an outage in which", "time to acquire a free lock after an outage in which",
		"calls gave up", "calls timed out",
		"nodes 150 ms away: tries that failed", "150 ms round trip: failed attempts",
		"the last after its `Unlock`; p99 of other names meanwhile, and before",
		"time from `Unlock` to the last reader; p99 of other locks during and before",
	),
	"capacity": strings.NewReplacer(
		"locks granted", "locks acquired",
		"lost while holding them", "lost with all nodes healthy",
		"lost after its restart", "lost after the node restarts",
	),
	"cluster": strings.NewReplacer(
		"cluster of three", "three-master cluster",
		"cluster of nine", "nine-master cluster",
		"the same, goroutines per group", "nine-master cluster, goroutines per group",
	),
	"contend": contentionLabels,
	"cost": strings.NewReplacer(
		"lock + unlock per second (of neither)", "cycles per second (ratio to neither)",
		"µs per pair: scripts on a node, CPU of the client", "script time per node and client CPU (µs per cycle)",
		"fresh names", "unique names",
	),
	"cpu": strings.NewReplacer(
		"pairs per second", "cycles per second",
	),
	"crowd": strings.NewReplacer(
		"names, one process", "locks, one process",
		"names, in ten processes", "locks, ten processes",
		"ten processes, each the same", "ten processes contending for the same",
		"names beside", "locks alongside",
		"names", "locks",
	),
	"distance": strings.NewReplacer(
		"five nodes 1 ms away", "five nodes, 1 ms round trip",
	),
	"failover": strings.NewReplacer(
		"none", "no fault",
		"new names", "uncontended locks",
		"one name", "contended lock",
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
	"handover": strings.NewReplacer(
		"brisk retries", "fast retries",
		"Unlock here to Lock there, p50 / p99 in ms", "handoff latency, p50 / p99 (ms)",
		"a free name after such a pause, p50 in ms", "uncontended latency after the same idle time, p50 (ms)",
	),
	"instructions": strings.NewReplacer(
		"the same commands, without any logic", "same commands without script logic",
		"instructions of a node for a pair", "server instructions per cycle",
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
	"nodes": strings.NewReplacer(),
	"outage": strings.NewReplacer(
		"brisk retries", "fast retries",
		"servers stopped", "servers suspended",
	),
	"permits": contentionLabels,
	"readers": strings.NewReplacer(
		"pairs per second", "cycles per second",
		"64 names", "64 locks",
		"one name", "one shared lock",
	),
	"renewal": strings.NewReplacer(
		"CPU for a renewal", "CPU per renewal",
		"heap for a lock", "heap per lock",
	),
	"scorecard": strings.NewReplacer(
		"a voter restarts empty", "a voting node restarts without data",
		"nodes restart empty", "nodes restart without data",
		"with what is on disk", "with persisted data",
		"replies get lost", "replies are dropped",
		"connections break", "connections are reset",
	),
	"sets": strings.NewReplacer(
		"locks, all at once", "separate locks, concurrent",
		"locks, one after the other", "separate locks, sequential",
	),
	"strain": strings.NewReplacer(
		"one node stopped", "one node suspended",
		"per second (of well)", "cycles per second (ratio to healthy)",
		"goroutines beside the load, heap at most", "peak extra goroutines, peak heap",
		"nodes ", "round-trip time ",
		" away, one", ", slowest node",
		"p50 of Lock in ms (of a round trip)", "p50 `Lock` latency in ms (in round trips)",
	),
	"throughput": strings.NewReplacer(),
	"turns": strings.NewReplacer(
		"aim", "target",
		"in use:", "utilization:",
		"so that two cores can serve the rate", "to avoid saturating two cores",
		"grants: 100 clients against 10, at 10 permits", "throughput: 100 vs. 10 clients, 10 permits",
		"a set of 2 names", "a multi-lock with 2 names",
		"readers of one", "readers on one name",
		"a lock from twice as far", "a client with twice the latency",
		"overrun: a set", "overrun: a multi-lock",
		"one name, sixfold, against its best rate", "one lock at 6× load vs. peak throughput",
		"10,000 permits against 1,000", "10,000 vs. 1,000 permits",
		"a tenth free", "10% free",
		"beside a held account", "while another account is locked",
		"the same, and all lock one account for fees", "as above, with a common account for fees",
		"free name: 30 waiting sets want it too", "free lock: also requested by 30 waiting multi-locks",
		"free name: a reader wants it, behind 2 sets that wait for the reader",
		"free lock: requested by a reader that is blocking 2 multi-locks",
		"beside 5 with sets", "competing with 5 that use multi-locks",
		"overloaded lock, against", "overloaded lock vs.",
		"overloaded set, against", "overloaded multi-lock vs.",
		"overloaded name, 50 Lockers against 3", "overloaded lock, 50 vs. 3 Lockers",
		"a name held", "a lock held",
		"the same, with best effort", "as above, in best-effort mode",
	),
	"waiters": contentionLabels,
}

var contentionLabels = strings.NewReplacer(
	"brisk retries", "fast retries",
	": per second", ": acquisitions/s",
	": acquisitions per second", ": acquisitions/s",
	": wait", ": wait time",
	"by more than one", "by multiple calls",
	": commands", ": scripts; commands",
	"two held it at once", "mutual exclusion violations",
)
