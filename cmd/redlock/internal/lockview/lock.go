package lockview

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// Lock reports who holds a lock.
//
// The nodes store neither the token of a lock nor the time at which it was taken. They store only a counter
// that many names share. Each new lock on any of those names sets the counter to about the current time. So
// Token is only an upper bound. The field Since is never set, because a time derived from the counter would
// make a lock that has been stuck for hours look new.
type Lock struct {
	Name string `json:"name"`
	// Group is the group that has the name. It is nil without ?groups=.
	Group *int `json:"group,omitempty"`
	Held  bool `json:"held"`
	// MayBeHeld is true if no holder was found on a majority, but there could be one if the nodes that could
	// not be read were counted.
	MayBeHeld bool `json:"may_be_held"`
	// Holder is the text with which the holder describes itself (see redlock.Meta).
	Holder string `json:"holder,omitempty"`
	// Value is the holder's value, shortened or replaced by a label unless Inspector.ShowValues is set.
	Value string `json:"value,omitempty"`
	// Readers are the values of the holders of a shared lock, shortened like Value. A list of a hundred or more may be
	// incomplete.
	Readers []string `json:"readers,omitempty"`
	// Token is the highest token counter among the nodes that have the holder's value.
	Token uint64     `json:"token,omitempty"`
	Since *time.Time `json:"since,omitempty"`
	// Left is the remaining lifetime of the lock. It is negative for a key that never expires.
	Left display.Millis `json:"left_ms"`
	// Waiting is the number of waiters in the longest queue of any node.
	Waiting int `json:"waiting"`
	// PermitsHeld is the number of held permits if the name belongs to a semaphore. It is only set if no node
	// has an ordinary lock of this name.
	PermitsHeld int `json:"permits_held,omitempty"`
	// AgreeingNodes is the number of nodes that have the holder's value.
	AgreeingNodes int `json:"agree"`
	Majority      int `json:"majority"`
	// MajorityAnswered is true if enough nodes answered to tell who holds the lock.
	MajorityAnswered bool         `json:"known"`
	Nodes            []LockOnNode `json:"nodes"`

	// State is the library's result, with whole values. It must never be printed.
	State redlock.State `json:"-"`
	// Failures has an entry for each node that could not be read.
	Failures Failures `json:"-"`
	// HasForeignValue is true if any node has a value that this library did not write.
	HasForeignValue bool `json:"-"`
	// HasOwnValue is true if any node has a value that this library wrote.
	HasOwnValue bool `json:"-"`
	// DistinctValues is the number of different values that the nodes have for the name.
	DistinctValues int `json:"-"`
}

// LockOnNode is what one node stores for a lock.
type LockOnNode struct {
	Node  string         `json:"node"`
	Value string         `json:"value,omitempty"`
	Left  display.Millis `json:"left_ms"`
	// Token is the node's token counter for the name.
	Token uint64 `json:"token,omitempty"`
	// Waiting is the number of waiters in the node's queue for the name.
	Waiting int    `json:"waiting,omitempty"`
	Error   string `json:"error,omitempty"`
}

// InspectLock reads the state of one lock. If too few nodes answer, it returns an error together with
// what the other nodes have reported.
func (in Inspector) InspectLock(name string) (*Lock, error) {
	fleet := in.Flags.FleetOf(name)
	counts := in.readTokenAndWaiterCounts(fleet, name)
	state, err := in.Lockers.For(name).Inspect(context.Background(), name)
	lock := in.newLock(state, counts)
	lock.Group = groupOf(fleet)
	lock.MajorityAnswered = err == nil
	return lock, err
}

// Summarize builds a Lock from a state that the caller has already read. It asks no node, so the result has
// no tokens and no number of waiters.
func (in Inspector) Summarize(state redlock.State) *Lock {
	return in.newLock(state, make([]tokenAndWaiterCounts, len(state.Nodes)))
}

// newLock builds a Lock from the library's state and from each node's token counter and number of waiters.
func (in Inspector) newLock(state redlock.State, counts []tokenAndWaiterCounts) *Lock {
	values := valueFormatter{showValues: in.ShowValues}
	lock := &Lock{
		Name:     state.Name,
		Held:     state.Held,
		Holder:   state.Meta,
		Left:     lifetimeInMillis(state.Left),
		Majority: quorum.Majority(len(state.Nodes)),
		Nodes:    []LockOnNode{},
		State:    state,

		HasForeignValue: hasForeignValue(state),
		HasOwnValue:     hasOwnValue(state),
	}
	if state.Held && len(state.Readers) == 0 {
		lock.Value = values.format(state.Value, state.Left)
	}
	for _, value := range state.Readers {
		lock.Readers = append(lock.Readers, values.format(value, state.Left))
	}
	nodesByValue := map[string]int{}
	mostNodes := 0
	for i, reply := range state.Nodes {
		onNode := LockOnNode{
			Node: reply.Node, Value: values.format(reply.Value, reply.Left), Left: lifetimeInMillis(reply.Left),
		}
		if reply.Err != nil {
			onNode.Error = connect.WithoutAddress(reply.Err).Error()
			lock.Failures = append(lock.Failures, reply.Err)
		} else {
			onNode.Token = counts[i].tokenCounter
			onNode.Waiting = counts[i].waiters
		}
		if reply.Err == nil && reply.Value != "" {
			nodesByValue[reply.Value]++
			mostNodes = max(mostNodes, nodesByValue[reply.Value])
		}
		if lock.isHeldOn(reply) {
			lock.AgreeingNodes++
			lock.Token = max(lock.Token, onNode.Token)
		}
		lock.Waiting = max(lock.Waiting, onNode.Waiting)
		lock.Nodes = append(lock.Nodes, onNode)
	}
	lock.DistinctValues = len(nodesByValue)
	lock.MayBeHeld = !lock.Held && len(lock.Failures)+mostNodes >= lock.Majority
	return lock
}

// isHeldOn reports whether the lock is held, and the given node has the holder's value.
func (l *Lock) isHeldOn(reply redlock.NodeState) bool {
	if len(l.Readers) > 0 {
		return l.Held && protocol.IsReadersMarker(reply.Value)
	}
	return l.Held && reply.Value == l.State.Value
}

// HasForeignReaders reports whether readers of another namespace share the lock. Their values are not known here.
func (l *Lock) HasForeignReaders() bool { return protocol.IsReadersMarker(l.State.Value) }

// IsHeldByForeignValue reports whether a majority of the nodes store the same value, and this library did not write it.
func (l *Lock) IsHeldByForeignValue() bool {
	return l.Held && len(l.Readers) == 0 && isForeign(l.State.Value, l.State.Left)
}

// foreignValueNote follows a table with a value that this library did not write.
const foreignValueNote = "a foreign value is application data or a lock of another library, " +
	"and only redlock inspect --values shows it; " + CheckPrefixAdvice

// Print prints a headline, a table with a row for each node, and how far the nodes agree.
func (l *Lock) Print(page *display.Page) {
	page.Paragraph(display.Bold.Sprintf("%s", l.Name), l.headline(), 2)
	page.Line()
	var rows [][]any
	for i := range l.Nodes {
		rows = append(rows, l.nodeRow(i))
	}
	page.Table([]string{"", "NODE", "VALUE", "LEFT", "COUNTER"}, rows)
	note := l.describeAgreement()
	if l.Group != nil {
		note = fmt.Sprintf("in group %d, %s", *l.Group, note)
	}
	page.Note(note)
	l.Failures.printNote(page)
	if l.HasForeignValue {
		page.Note(foreignValueNote)
	}
	if l.DistinctValues == 0 && l.PermitsHeld == 0 {
		NoteIfPattern(page, l.Name)
	}
}

// nodeRow returns the table row of the node with index i.
func (l *Lock) nodeRow(i int) []any {
	onNode := l.Nodes[i]
	row := []any{display.Dim.Sprintf("%d", i+1), onNode.Node}
	style := display.Normal
	if l.Held && !l.isHeldOn(l.State.Nodes[i]) {
		style = display.Yellow
	}
	token := ""
	if onNode.Token > 0 {
		token = fmt.Sprint(onNode.Token)
	}
	switch {
	case onNode.Error != "":
		return append(row, display.Red.Sprintf("%s", onNode.Error))
	case onNode.Value == "" && onNode.Left == 0:
		return append(row, style.Sprintf("none"), "", display.Dim.Sprintf("%s", token))
	case protocol.IsReadersMarker(onNode.Value):
		return append(row, style.Sprintf("shared lock"), TimeLeft(onNode.Left), token)
	}
	return append(row, style.Sprintf("%s", onNode.Value), TimeLeft(onNode.Left), token)
}

// headline returns the sentence that follows the lock's name, and says who holds the lock.
func (l *Lock) headline() string {
	howLong := "; expires in " + TimeLeft(l.Left) + " unless renewed"
	if l.Left < 0 {
		howLong = "; the key has no expiry, so it was not created by this library"
	}
	switch {
	case len(l.Readers) > 0:
		return "is shared by " + DescribeReaders(l.State.Readers) + howLong
	case l.HasForeignReaders():
		return "is held by readers in another namespace" + howLong
	case l.IsHeldByForeignValue():
		return "is blocked by a foreign value" + howLong
	case strings.HasPrefix(l.State.Value, protocol.BarrierMarker):
		return "is blocked because several long locks were restored to the same key" + howLong
	case l.Held && l.Holder != "":
		return "is held by " + l.Holder + howLong
	case l.Held:
		return "is held by an unnamed client" + howLong
	case !l.MajorityAnswered:
		return describeUnknownState(l.Failures)
	case l.MayBeHeld:
		return l.DescribeDoubt()
	case l.PermitsHeld > 0:
		return "is a semaphore with " + display.Plural(l.PermitsHeld, "permit") +
			" held (use --permits N for details); the lock of the same name is free"
	}
	return "is free: no value is stored on a majority of the nodes"
}

// DescribeDoubt says why it is not known whether the lock is held.
func (l *Lock) DescribeDoubt() string { return "may be held: " + l.Failures.Describe() }

// describeUnknownState returns the headline for a lock or semaphore that could not be read from a majority.
func describeUnknownState(failures Failures) string {
	return "has an unknown state: " + cmp.Or(failures.Describe(), "too few nodes could be read")
}

// describeAgreement returns a sentence on how far the nodes agree about the holder.
func (l *Lock) describeAgreement() string {
	agreement := "store this value"
	if len(l.Readers) > 0 {
		agreement = "have readers"
	}
	var clauses cli.Clauses
	clauses.AddIf(l.Held, "%d of %d nodes %s (quorum: %d)", l.AgreeingNodes, len(l.Nodes), agreement, l.Majority)
	clauses.AddIf(l.DistinctValues > 1,
		"the nodes store %d different values: some are stale or belong to acquisitions in progress", l.DistinctValues)
	clauses.AddIf(l.DistinctValues == 1 && !l.Held && !l.MayBeHeld && !l.HasForeignValue,
		"a minority of the nodes store a stale value from an earlier holder or attempt, which will expire automatically")
	clauses.AddIf(l.DistinctValues <= 1 && !l.Held && l.HasForeignValue, "a minority of the nodes store a foreign value")
	clauses.AddIf(l.Waiting > 0, "waiters: %d", l.Waiting)
	clauses.AddIf(len(l.Failures) > 0, "%s", l.Failures.Describe())
	return cmp.Or(clauses.String(), "no node stores a value for this lock")
}
