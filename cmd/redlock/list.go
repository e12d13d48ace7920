package main

import (
	"cmp"
	"context"
	"slices"
	"strconv"
)

type listCmd struct {
	Begin string `arg:"" optional:"" name:"prefix" help:"Only names that begin with this."`
	fleetFlags
	outFlags
}

// listSight is what is held.
type listSight struct {
	Known bool         `json:"known"` // a majority of the nodes answered
	Locks []listedLock `json:"locks"`
}

type listedLock struct {
	Name    string   `json:"name"`
	Held    bool     `json:"held"`              // if not, nodes that did not answer make the difference
	Holder  string   `json:"holder,omitempty"`  // Meta
	Readers []string `json:"readers,omitempty"` // as inspect shows them
	Left    millis   `json:"left_ms"`

	who string // for people
}

func (c *listCmd) run(a app) int {
	l, err := c.look()
	if err != nil {
		return a.fail(err)
	}
	defer l.Close()
	states, err := l.List(context.Background(), c.Begin)
	if refusal := c.refusal(err); refusal != nil {
		return a.fail(refusal)
	}
	s, inspect := &listSight{Known: err == nil, Locks: []listedLock{}}, inspectCmd{fleetFlags: c.fleetFlags}
	for _, state := range states {
		k := inspect.sight(state, make([]beside, len(c.Nodes)))
		who := when(k.Readers != nil, "shared by "+readers(state.Readers), cmp.Or(k.Holder, "somebody who gave no name"))
		s.Locks = append(s.Locks, listedLock{k.Name, k.Held, k.Holder, k.Readers, k.Left, who})
	}
	a.show(c.outFlags, s)
	if err != nil {
		return a.fail(err)
	}
	return exitOK
}

func (s *listSight) print(p *page) {
	var rows [][]any
	for _, k := range s.Locks {
		name, width := strconv.Quote(k.Name), max(20, cmp.Or(p.width, 100))
		if name == `"`+k.Name+`"` {
			name = k.Name // nothing in it needs an escape
		}
		if runes := []rune(name); len(runes) > width/2 { // on lines of its own, or it pushes all holders off the screen
			for part := range slices.Chunk(runes, width-2) {
				rows, name = append(rows, []any{string(part)}), ""
			}
		}
		rows = append(rows, when(k.Held, []any{name, remaining(k.Left), k.who}, []any{name, "", yellow.of("may be held: nodes that did not answer make the difference")}))
	}
	if rows != nil {
		p.table([]string{"NAME", "LEFT", "HOLDER"}, rows)
	} else if s.Known {
		p.paragraph(span{}, "nothing is held", 2)
	}
}
