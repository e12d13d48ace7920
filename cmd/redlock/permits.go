package main

import (
	"context"
	"fmt"

	"github.com/quorumlock/redlock/redlock"
)

// permitsSight is who has the permits of a semaphore.
type permitsSight struct {
	Name    string      `json:"name"`
	Permits int         `json:"permits"`
	Held    int         `json:"held"`
	Waiting int         `json:"waiting"` // in the longest queue
	Known   bool        `json:"known"`   // a majority of the nodes answered
	Slots   []slotSight `json:"slots"`
	Errors  []nodeError `json:"errors,omitempty"`
}

type slotSight struct {
	Name   string `json:"name"` // which inspect and unlock take too
	Held   bool   `json:"held"`
	MayBe  bool   `json:"may_be_held"` // nodes that did not answer would make the difference
	Holder string `json:"holder,omitempty"`
	Value  string `json:"value,omitempty"`
	Left   millis `json:"left_ms"`
	Agree  int    `json:"agree"`

	value string // whole
}

type nodeError struct {
	Node  string `json:"node"`
	Error string `json:"error"`
}

func (c *inspectCmd) seePermits(l *redlock.Locker) (*permitsSight, error) {
	states, err := l.Semaphore(c.Name, *c.Permits).Inspect(context.Background())
	s := &permitsSight{Name: c.Name, Permits: *c.Permits, Known: err == nil}
	for i, state := range states {
		slot := c.sight(state, make([]beside, len(c.Nodes))) // they share a counter, which says nothing of one
		s.Slots = append(s.Slots, slotSight{state.Name, slot.Held, slot.MayBe, slot.Holder, slot.Value, slot.Left, slot.Agree, state.Value})
		s.Held += when(slot.Held, 1, 0)
		if i > 0 {
			continue
		}
		for j, b := range c.besides(state.Name) { // and a queue, and the nodes
			s.Waiting = max(s.Waiting, b.waiting)
			if j < len(slot.Nodes) && slot.Nodes[j].Error != "" {
				s.Errors = append(s.Errors, nodeError{slot.Nodes[j].Node, slot.Nodes[j].Error})
			}
		}
	}
	return s, err
}

func (s *permitsSight) print(p *page) {
	text := when(s.Known, fmt.Sprintf("%d of %d permits are held", s.Held, s.Permits), "too few nodes answered to say who holds the permits")
	p.paragraph(bold.of("%s", s.Name), text+when(s.Waiting > 0, fmt.Sprint("; waiting for one: ", s.Waiting), ""), 2)
	p.print()
	var rows [][]any
	for i, slot := range s.Slots {
		row := []any{dim.of("%d", i+1), slot.Name, when(slot.MayBe, yellow.of("not known"), dim.of("free"))}
		if slot.Held {
			row = append(row[:2], slot.Value, remaining(slot.Left), slot.Agree)
		}
		rows = append(rows, row)
	}
	p.table([]string{"", "SLOT", "HOLDS", "LEFT", "NODES"}, rows)
	if len(s.Errors) > 0 {
		p.print()
	}
	for _, e := range s.Errors {
		p.paragraph(span{}, e.Node+": "+e.Error, 2)
	}
}
