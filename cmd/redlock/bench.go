package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

type benchCmd struct {
	fleetFlags
	ttlFlags
	outFlags
	Each time.Duration `default:"2s" help:"How long each row is measured (default: ${default})."`
}

// Help is shown below the flags' summary.
func (benchCmd) Help() string {
	return `
Measures locks on your masters, from where you start it: how many are taken and
released on names of their own, how long those wait who want the same name, and how
long a lock takes from one holder to the next. The first row is a lock on the first
node alone (SET with NX and PX, and a script that compares and deletes): what a
majority of nodes costs is the difference. Without --nodes it starts five embedded
nodes in its own process, which is good for a look at the command.

It takes and releases locks named redlock-bench:… as fast as the nodes let it, so do
not run it beside work that is in a hurry. It leaves nothing behind.

Examples:

    redlock bench
    redlock bench --nodes redis://a:6379,redis://b:6379,redis://c:6379
    redlock bench --each 10s --json > before.json

Exit status:

    0  measured
    2  bad usage, or nodes that cannot be used so
    3  no quorum, or interrupted
`
}

// benchmark is what was measured.
type benchmark struct {
	Nodes []roundTrip `json:"nodes"`
	Rows  []measure   `json:"rows"`
	// Unconfirmed are releases that too few nodes confirmed in time.
	Unconfirmed int `json:"unconfirmed_releases,omitempty"`

	embedded bool
}

type roundTrip struct {
	Node string `json:"node"`
	RTT  millis `json:"rtt_ms"` // of a command that does nothing, median
	err  error
}

// measure is a row: how many acquisitions, and how long each took, from the call
// to the lock. For a hand-over that is from the call of Unlock.
type measure struct {
	What      string  `json:"what"`
	PerSecond float64 `json:"per_second"`
	P50       millis  `json:"p50_ms"`
	P99       millis  `json:"p99_ms"`
	Max       millis  `json:"max_ms"`
}

func (c *benchCmd) run(a app) int {
	ctx, stop := interruptible()
	defer stop()
	if c.Each <= 0 {
		return a.refuse(exitUsage, "redlock: --each must be above 0")
	}
	m := meter{benchCmd: c, benchmark: benchmark{embedded: len(c.Nodes) == 0}, progress: when(attended(a.stderr), a.stderr, io.Discard)}
	if m.benchmark.embedded {
		fleet, err := redlocktest.Start(nodes)
		if err != nil {
			return a.fail(err)
		}
		defer fleet.Close()
		c.Nodes = fleet.URLs()
	}
	err := m.measure(ctx)
	fmt.Fprint(m.progress, overLast)
	if err == nil || len(m.benchmark.Rows) > 0 && !a.wantsJSON(c.outFlags) { // what was measured before it failed is worth a look
		a.show(c.outFlags, &m.benchmark)
	}
	switch {
	case ctx.Err() != nil:
		return a.refuse(exitNothing, "redlock: interrupted")
	case err != nil:
		return a.fail(err)
	}
	return exitOK
}

func (b *benchmark) print(p *page) {
	var trips, rows [][]any
	for i, n := range b.Nodes {
		var rtt any = "no answer"
		if n.RTT >= 0 {
			rtt = msText(n.RTT)
		} else if errors.As(n.err, new(node.ServerError)) { // as with a wrong password
			rtt = n.err
		}
		trips = append(trips, []any{dim.of("%d", i+1), n.Node, rtt})
	}
	for _, m := range b.Rows {
		rows = append(rows, []any{m.What, int(m.PerSecond), msText(m.P50), msText(m.P99), msText(m.Max)})
	}
	p.table([]string{"", "NODE", "ROUND TRIP"}, trips)
	p.print()
	p.table([]string{"", "PER SECOND", "P50", "P99", "MAX"}, rows)
	if b.Unconfirmed > 0 {
		p.note(some(b.Unconfirmed, "release") + " not confirmed in time by a majority of the nodes: " +
			"these or this machine have more to do than they can.")
	}
	if b.embedded {
		p.note("These are embedded nodes in this process: give --nodes to measure masters of yours.")
	}
}

// msText is a time in milliseconds, to three digits.
func msText(d millis) string {
	ms := float64(d) / float64(time.Millisecond)
	return fmt.Sprintf(when(ms >= 100, "%.0f ms", "%.3g ms"), ms)
}
