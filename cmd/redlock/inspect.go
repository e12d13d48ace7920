package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

type inspectCmd struct {
	Name    string `arg:"" help:"Name of the lock, or of the semaphore."`
	Permits *int   `placeholder:"N" help:"Show the slots of the semaphore with so many permits."`
	Values  bool   `help:"Print values whole. Whoever has the value of a lock can take it over."`
	fleetFlags
	outFlags
}

// holdings are what the nodes say of a lock, or of the permits of a semaphore.
type holdings interface {
	print(*page)
	// spare says why unlock is to delete nothing, and its exit status then; "" if it may.
	spare() (why string, status int)
	// forced says what has become of them, and until when there is no exclusion.
	forced(after holdings) string
}

func (c *inspectCmd) run(a app) int {
	l, err := c.look()
	if err != nil {
		return a.fail(err)
	}
	defer l.Close()
	s, err := c.see(l)
	if refusal := c.refusal(err); refusal != nil {
		return a.fail(refusal)
	}
	a.show(c.outFlags, s)
	return when(err == nil, exitOK, exitNothing)
}

// see asks the nodes. Where too few answer, it returns what those have said too.
func (c *inspectCmd) see(l *redlock.Locker) (holdings, error) {
	if c.Permits != nil {
		return c.seePermits(l)
	}
	s, err := c.seeLock(l)
	if s.values == 0 { // it may be a semaphore, of whatever size
		slots, _ := c.inspectSlots(l, redlock.MaxPermits)
		s.Permits = len(slices.DeleteFunc(slots, func(s redlock.State) bool { return !s.Held }))
	}
	return s, err
}

// beside is what a node keeps for a name beside the lock. What cannot be read is 0.
type beside struct {
	token   uint64 // its counter
	waiting int    // how many are in its queue
}

func (c *inspectCmd) besides(name string) []beside {
	ctx, key := context.Background(), c.Prefix+name
	queues := []string{node.QueueKey(key)}
	if family := node.Family(key); family != key { // a permit is waited for in the queue of its semaphore
		queues = append(queues, node.QueuePrefix+family)
	}
	all, _ := each(&c.fleetFlags, brisk, func(client *redis.Client) beside {
		b := beside{token: uint64(client.ZScore(ctx, node.CountersKey, node.Counter(key)).Val())}
		for _, queue := range queues {
			b.waiting += livePlaces(ctx, client, queue)
		}
		return b
	})
	return all
}

// livePlaces counts the places in a queue that have not lapsed. Those that have lapsed stay there
// until a script reads the queue: see node/lua/queue.lua.
func livePlaces(ctx context.Context, client *redis.Client, queue string) (n int) {
	now, err := client.Time(ctx).Result()
	if err != nil {
		return 0
	}
	members, _ := client.Do(ctx, "ZRANGEBYSCORE", queue, "-inf", fmt.Sprint("(", -now.UnixMilli())).StringSlice()
	for _, member := range members {
		if strings.HasPrefix(member, "!") { // The others are agents.
			n++
		}
	}
	return n
}

// shown is what may be shown of a value: enough to tell it from others and too
// little to take the lock over, with the text that its holder gave; or all of it.
func (c *inspectCmd) shown(value string) string {
	if c.Values || value == "" || value == node.ReadersHold {
		return value
	}
	random, meta, _ := strings.Cut(value, ":")
	// All values of one Locker begin alike. That of another library may be any text, so it is not cut within a character.
	runes := []rune(random)
	end := "…" + string(runes[len(runes)-min(8, len(runes)/2):])
	if meta == "" {
		return end
	}
	return end + " " + meta
}

// lockSight is who has a lock.
//
// The nodes keep neither the token of a lock nor the time at which it was taken. They keep a
// counter, which many names share, and which the latest lock on any of them has set to about its
// own time. So Token is only an upper bound, and Since stays empty: taken from the counter, it would
// make a lock that has been stuck for hours look new.
type lockSight struct {
	Name     string      `json:"name"`
	Held     bool        `json:"held"`
	MayBe    bool        `json:"may_be_held"`      // nodes that did not answer would make the difference
	Holder   string      `json:"holder,omitempty"` // Meta
	Value    string      `json:"value,omitempty"`
	Readers  []string    `json:"readers,omitempty"` // the values of those who share it
	Token    uint64      `json:"token,omitempty"`   // the highest counter of the nodes that agree
	Since    *time.Time  `json:"since,omitempty"`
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
	Token   uint64 `json:"token,omitempty"`   // its counter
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
	s := &lockSight{Name: state.Name, Held: state.Held, Holder: state.Meta, Value: c.shown(state.Value),
		Left: millis(state.Left), Majority: quorum.Majority(len(c.Nodes)), Nodes: []nodeSight{}, state: state}
	for _, value := range state.Readers {
		s.Readers = append(s.Readers, c.shown(value))
	}
	on, most := map[string]int{}, 0 // nodes by value
	for i, n := range state.Nodes {
		ns := nodeSight{Node: n.Node, Value: c.shown(n.Value), Left: millis(n.Left), Token: besides[i].token, Waiting: besides[i].waiting}
		if n.Err != nil {
			ns.Error = ofNode(n.Err).Error()
			ns.Token, ns.Waiting = 0, 0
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
	p.table([]string{"", "NODE", "HOLDS", "LEFT", "COUNTER"}, rows)
	p.note(s.agreement())
}

func (s *lockSight) headline() string {
	left := when(s.Left < 0, ", for ever: such a key is not this library's", ", for another "+remaining(s.Left)+" unless it is renewed")
	switch {
	case len(s.Readers) > 0:
		return "is shared by " + readers(s.state.Readers) + left
	case s.Held && s.Holder != "":
		return "is held by " + s.Holder + left
	case s.Held:
		return "is held, by somebody who gave no name" + left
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
			names = append(names, meta)
		}
	}
	text := when(len(values) == 1, "a reader", fmt.Sprintf("%d readers", len(values)))
	if len(names) == 0 {
		return text
	}
	return text + " (" + strings.Join(names, ", ") + when(len(names) < len(values), ", …)", ")")
}

func remaining(left millis) string { return when(left < 0, "for ever", short(time.Duration(left))) }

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
	states, err := c.inspectSlots(l, *c.Permits)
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

// longestTable is the most permits for which the table has a row for each.
const longestTable = 100

// unlisted describes the slots that a table of the held ones leaves out.
func (s *permitsSight) unlisted() string {
	unknown := 0
	for _, slot := range s.Slots {
		unknown += when(slot.MayBe, 1, 0)
	}
	return "only slots that are held are listed" + when(unknown > 0, fmt.Sprintf("; of %d others it is not known", unknown), "")
}

func (s *permitsSight) print(p *page) {
	text := when(s.Known, fmt.Sprintf("%d of %d permits are held", s.Held, s.Permits), "too few nodes answered to say who holds the permits")
	p.paragraph(bold.of("%s", s.Name), text+when(s.Waiting > 0, fmt.Sprint("; waiting for one: ", s.Waiting), ""), 2)
	p.print()
	var rows [][]any
	onlyHeld := s.Permits > longestTable
	for i, slot := range s.Slots {
		if onlyHeld && !slot.Held {
			continue
		}
		row := []any{dim.of("%d", i+1), slot.Name, when(slot.MayBe, yellow.of("not known"), dim.of("free"))}
		if slot.Held {
			row = append(row[:2], slot.Value, remaining(slot.Left), slot.Agree)
		}
		rows = append(rows, row)
	}
	p.table([]string{"", "SLOT", "HOLDS", "LEFT", "NODES"}, rows)
	if onlyHeld {
		p.note(s.unlisted())
	}
	if len(s.Errors) > 0 {
		p.print()
	}
	for _, e := range s.Errors {
		p.paragraph(span{}, e.Node+": "+e.Error, 2)
	}
}
