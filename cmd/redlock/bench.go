package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"strconv"
	"syscall"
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

func (a app) bench(c benchCmd) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if c.Each <= 0 {
		fmt.Fprintln(a.stderr, "redlock: --each must be above 0")
		return exitUsage
	}
	embedded := len(c.Nodes) == 0
	if embedded {
		fleet, err := redlocktest.Start(nodes)
		if err != nil {
			return a.fail(err)
		}
		defer fleet.Close()
		c.Nodes = fleet.URLs()
	}
	m := meter{benchCmd: &c, progress: func(string, ...any) {}}
	if a.terminalErrors() {
		m.progress = func(format string, args ...any) { fmt.Fprintf(a.stderr, "\r\x1b[K"+format, args...) } // over the last
	}
	b, err := m.measure(ctx, embedded)
	m.progress("")
	p := a.page(c.outFlags)
	switch {
	case p != nil && (err == nil || len(b.Rows) > 0): // what was measured before it failed is worth a look
		b.print(p, embedded)
	case err == nil:
		a.printJSON(b)
	}
	switch {
	case ctx.Err() != nil:
		return a.fail(errors.New("redlock: interrupted"))
	case err != nil:
		return a.fail(err)
	}
	return exitOK
}

func (b *benchmark) print(p *page, embedded bool) {
	t := table{head: []string{"", "NODE", "ROUND TRIP"}}
	for i, n := range b.Nodes {
		rtt := "no answer"
		if n.RTT >= 0 {
			rtt = msText(n.RTT)
		} else if errors.As(n.err, new(node.ServerError)) { // as with a wrong password
			rtt = printable(n.err.Error())
		}
		t.rows = append(t.rows, []span{{strconv.Itoa(i + 1), dim}, {n.Node, normal}, {rtt, normal}})
	}
	t.print(p)
	fmt.Fprintln(p.out)
	t = table{head: []string{"", "PER SECOND", "P50", "P99", "MAX"}}
	for _, m := range b.Rows {
		t.rows = append(t.rows, []span{{m.What, normal}, {strconv.FormatFloat(m.PerSecond, 'f', 0, 64), normal},
			{msText(m.P50), normal}, {msText(m.P99), normal}, {msText(m.Max), normal}})
	}
	t.print(p)
	if b.Unconfirmed > 0 {
		fmt.Fprintln(p.out)
		p.paragraph(span{"", normal}, "", fmt.Sprintf("%d%s not confirmed in time by a majority of the nodes: these or this machine have more to do than they can.",
			b.Unconfirmed, plural(b.Unconfirmed, " release")), 2)
	}
	if embedded {
		fmt.Fprintln(p.out)
		p.paragraph(span{"", normal}, "", "These are embedded nodes in this process: give --nodes to measure masters of yours.", 2)
	}
}

// msText is a time in milliseconds, to three digits.
func msText(d millis) string {
	ms := float64(time.Duration(d)) / float64(time.Millisecond)
	if ms >= 100 {
		return strconv.FormatFloat(ms, 'f', 0, 64) + " ms"
	}
	return strconv.FormatFloat(ms, 'g', 3, 64) + " ms"
}
