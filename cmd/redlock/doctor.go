package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

type doctorCmd struct {
	fleetFlags
	MaxTTL time.Duration `name:"max-ttl" placeholder:"DUR" help:"Also check that the nodes are used with this MaxTTL."`
	outFlags
}

func (c *doctorCmd) run(a app) int {
	l, err := c.look() // it knows how to read URLs, and to tell nothing of their passwords
	if l != nil {
		_ = l.Close()
	}
	if unreadable(err) {
		return a.refuse(exitUsage, "%v", err)
	}
	e := &examination{maxTTL: c.MaxTTL, timeout: cmp.Or(c.NodeTimeout, brisk)}
	if e.Nodes, err = each(&c.fleetFlags, patient, c.lookAt); err != nil {
		return a.refuse(exitUsage, "%v", err)
	}
	e.judge()
	a.show(c.outFlags, e)
	return when(e.Verdict.healthy(), exitOK, exitBroken)
}

// styles are those of the words of doctor that are not yellow.
var styles = map[any]style{votes: green, catchesUp: green, unusable: red, unreachable: red, problem: red, note: dim,
	allWell: green, warned: green, failing: red}

func styled(format string, word any) span { return cmp.Or(styles[word], yellow).of(format, word) }

// print is the examination for people: a line per node, then what was found,
// the worst first, then the verdict.
func (e *examination) print(p *page) {
	var rows [][]any
	for i, s := range e.Nodes {
		state := styled("%s", s.State)
		if s.State == inQuarant {
			state.text += " " + short(time.Duration(s.Epoch.Left))
		}
		row := []any{dim.of("%d", i+1), s.Node, state}
		if s.Reachable {
			rtt, offset := s.times()
			row = append(row, s.Server+" "+s.Version+when(s.TLS, " TLS", ""), rtt, offset, s.disk())
		}
		rows = append(rows, row)
	}
	p.table([]string{"", "NODE", "STATE", "SERVER", "RTT", "CLOCK", "DISK"}, rows)
	p.print()
	for _, f := range e.Findings {
		where := when(len(f.Nodes) == len(e.Nodes), "all nodes", strings.Join(f.Nodes, ", "))
		p.paragraph(styled("%-7s", f.Severity), when(where == "", "", where+": ")+f.Text, 11)
	}
	if len(e.Findings) > 0 {
		p.print()
	}
	p.paragraph(styled("%s", e.Verdict), e.Text, 2)
}

// times are the round trip to a node, and the offset of its clock.
func (s *sight) times() (rtt, offset string) {
	if !s.timed {
		return "?", "?"
	}
	trip, off := time.Duration(s.RTT), time.Duration(s.ClockOffset)
	return when(trip < time.Millisecond, fmt.Sprintf("%dµs", trip.Microseconds()), short(trip)),
		when(off.Abs() <= time.Duration(s.ClockError), "same", when(off > 0, "+", "-")+short(off.Abs()))
}
