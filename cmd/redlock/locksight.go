package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// lockSight is who has a lock.
type lockSight struct {
	Name     string      `json:"name"`
	Held     bool        `json:"held"`
	MayBe    bool        `json:"may_be_held"`      // nodes that did not answer would make the difference
	Holder   string      `json:"holder,omitempty"` // Meta
	Value    string      `json:"value,omitempty"`
	Readers  []string    `json:"readers,omitempty"` // the values of those who share it
	Token    uint64      `json:"token,omitempty"`
	Since    *time.Time  `json:"since,omitempty"`        // by the token
	Left     millis      `json:"left_ms"`                // negative: for ever
	Waiting  int         `json:"waiting"`                // in the longest queue
	Permits  int         `json:"permits_held,omitempty"` // of a semaphore of this name, if it is no lock
	Agree    int         `json:"agree"`
	Majority int         `json:"majority"`
	Known    bool        `json:"known"` // a majority of the nodes answered
	Nodes    []nodeSight `json:"nodes"`

	state  redlock.State // with whole values
	silent int           // nodes that did not answer
	values int           // different ones on the nodes
}

type nodeSight struct {
	Node    string `json:"node"`
	Value   string `json:"value,omitempty"`
	Left    millis `json:"left_ms"`
	Token   uint64 `json:"token,omitempty"`
	Waiting int    `json:"waiting,omitempty"` // in its queue
	Error   string `json:"error,omitempty"`
}

func (c *inspectCmd) seeLock(l *redlock.Locker) (*lockSight, error) {
	besides := c.besides(c.Name)
	state, err := l.Inspect(context.Background(), c.Name)
	s := c.sight(state, besides)
	s.Known = err == nil
	return s, err
}

// sight puts together what was asked.
func (c *inspectCmd) sight(state redlock.State, besides []beside) *lockSight {
	s := &lockSight{Name: state.Name, Held: state.Held, Holder: printable(state.Meta), Value: c.shown(state.Value),
		Left: millis(state.Left), Majority: quorum.Majority(len(c.Nodes)), Nodes: []nodeSight{}, state: state}
	for _, value := range state.Readers {
		s.Readers = append(s.Readers, c.shown(value))
	}
	on, most := map[string]int{}, 0 // nodes by value
	for i, n := range state.Nodes {
		ns := nodeSight{Node: n.Node, Value: c.shown(n.Value), Left: millis(n.Left), Token: besides[i].token, Waiting: besides[i].waiting}
		if n.Err != nil {
			ns.Error, ns.Token, ns.Waiting = printable(ofNode(n.Err).Error()), 0, 0
			s.silent++
		} else if n.Value != "" {
			on[n.Value]++
			most = max(most, on[n.Value])
		}
		if s.agrees(n) {
			s.Agree++
			s.Token = max(s.Token, ns.Token)
		}
		s.Nodes, s.Waiting = append(s.Nodes, ns), max(s.Waiting, ns.Waiting)
	}
	s.values, s.MayBe = len(on), !s.Held && s.silent+most >= s.Majority
	since := time.UnixMicro(int64(s.Token))
	if s.Token > 0 && since.Before(time.Now().Add(time.Second)) { // after a restart tokens are ahead of the clocks for a while
		s.Since = &since
	}
	return s
}

// agrees says whether the lock is held, and on this node too.
func (s *lockSight) agrees(n redlock.NodeState) bool {
	return s.Held && n.Value == when(len(s.Readers) > 0, node.ReadersHold, s.state.Value)
}

func (s *lockSight) print(p *page) {
	p.paragraph(bold.of("%s", s.Name), s.headline(), 2)
	p.print()
	var rows [][]any
	for i, n := range s.Nodes {
		row := []any{dim.of("%d", i+1), n.Node}
		look := when(s.Held && !s.agrees(s.state.Nodes[i]), yellow, normal)
		token := when(n.Token > 0, fmt.Sprint(n.Token), "")
		switch {
		case n.Error != "":
			row = append(row, red.of("%s", n.Error))
		case n.Value == "":
			row = append(row, look.of("nothing"), "", dim.of("%s", token))
		default:
			row = append(row, look.of("%s", when(n.Value == node.ReadersHold, "for readers", n.Value)), remaining(n.Left), token)
		}
		rows = append(rows, row)
	}
	p.table([]string{"", "NODE", "HOLDS", "LEFT", "TOKEN"}, rows)
	p.note(s.agreement())
}

func (s *lockSight) headline() string {
	since := ""
	if s.Since != nil {
		since = ", since about " + s.Since.Format(time.DateTime)
	}
	left := when(s.Left < 0, ", for ever: such a key is not this library's", ", for another "+remaining(s.Left)+" unless it is renewed")
	switch {
	case len(s.Readers) > 0:
		return "is shared by " + readers(s.state.Readers) + left
	case s.Held && s.Holder != "":
		return "is held by " + s.Holder + since + left
	case s.Held:
		return "is held, by somebody who gave no name" + since + left
	case !s.Known:
		return "too few nodes answered to say who holds it"
	case s.MayBe:
		return "may be held: the nodes that did not answer make the difference"
	case s.Permits > 0:
		return "is a semaphore, with " + some(s.Permits, "permit") + " held: look again with --permits N; as a lock it is free"
	}
	return "is free: no value is on a majority of the nodes"
}

// agreement says how far the nodes are of one mind.
func (s *lockSight) agreement() string {
	var parts clauses
	parts.addIf(s.Held, "%d of %d nodes %s, %d are needed",
		s.Agree, len(s.Nodes), when(len(s.Readers) > 0, "have readers", "hold this value"), s.Majority)
	parts.addIf(s.values > 1, "the nodes hold %d different values: some are left over, or on their way", s.values)
	parts.addIf(s.values == 1 && !s.Held && !s.MayBe, "what is on a minority is left over from a holder or an attempt, and expires by itself")
	parts.addIf(s.Waiting > 0, "waiting for it: %d", s.Waiting)
	parts.addIf(s.silent > 0, "%d did not answer", s.silent)
	return cmp.Or(strings.Join(parts, "; "), "no node holds anything")
}

// readers counts them, and names those that gave a name.
func readers(values []string) string {
	var names []string
	for _, value := range values {
		if _, meta, ok := strings.Cut(value, ":"); ok && len(names) < 5 {
			names = append(names, printable(meta))
		}
	}
	text := when(len(values) == 1, "a reader", fmt.Sprintf("%d readers", len(values)))
	if len(names) == 0 {
		return text
	}
	return text + " (" + strings.Join(names, ", ") + when(len(names) < len(values), ", …)", ")")
}

func remaining(left millis) string { return when(left < 0, "for ever", short(time.Duration(left))) }
