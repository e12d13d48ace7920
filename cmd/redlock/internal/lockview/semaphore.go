package lockview

import (
	"fmt"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
)

// Semaphore reports who holds the permits of a semaphore. Each permit is stored as a lock, called a slot.
type Semaphore struct {
	Name string `json:"name"`
	// Group is the group that has the name. It is nil without ?groups=.
	Group   *int `json:"group,omitempty"`
	Permits int  `json:"permits"`
	// Held is the number of permits that are held.
	Held int `json:"held"`
	// Waiting is the number of waiters in the longest queue of any node.
	Waiting int `json:"waiting"`
	// MajorityAnswered is true if enough nodes answered to tell who holds the permits.
	MajorityAnswered bool   `json:"known"`
	Slots            []Slot `json:"slots"`
	// Errors has an entry for each node that could not be read.
	Errors []NodeFailure `json:"errors,omitempty"`

	// Failures are the errors behind Errors.
	Failures Failures `json:"-"`
	// HasForeignValue is true if any node has a value in a slot that this library did not write.
	HasForeignValue bool `json:"-"`
}

// Slot reports who holds one permit. Its fields have the same meaning as in [Lock].
type Slot struct {
	// Name is the lock name of the slot, which the subcommands inspect and unlock accept too.
	Name          string         `json:"name"`
	Held          bool           `json:"held"`
	MayBeHeld     bool           `json:"may_be_held"`
	Holder        string         `json:"holder,omitempty"`
	Value         string         `json:"value,omitempty"`
	Left          display.Millis `json:"left_ms"`
	AgreeingNodes int            `json:"agree"`

	// WholeValue is the holder's value, never shortened. It must never be printed.
	WholeValue string `json:"-"`
}

// NodeFailure is the error of a node that could not be read.
type NodeFailure struct {
	Node  string `json:"node"`
	Error string `json:"error"`
}

// inspectSemaphore reads the state of all slots of a semaphore.
func (in Inspector) inspectSemaphore(name string, permits int) (*Semaphore, error) {
	states, err := in.inspectSlots(name, permits)
	fleet := in.Flags.FleetOf(name)
	semaphore := &Semaphore{Name: name, Group: groupOf(fleet), Permits: permits, MajorityAnswered: err == nil}
	if len(states) == 0 {
		return semaphore, err
	}
	for _, state := range states {
		// Summarize leaves out the token counter. All permits share that counter, so it says nothing about
		// one of them.
		lock := in.Summarize(state)
		semaphore.Slots = append(semaphore.Slots, Slot{
			Name:          state.Name,
			Held:          lock.Held,
			MayBeHeld:     lock.MayBeHeld,
			Holder:        lock.Holder,
			Value:         lock.Value,
			Left:          lock.Left,
			AgreeingNodes: lock.AgreeingNodes,
			WholeValue:    state.Value,
		})
		if lock.Held {
			semaphore.Held++
		}
		semaphore.HasForeignValue = semaphore.HasForeignValue || lock.HasForeignValue
		// A single slot may fail on its own, for example if its key has another type.
		if len(lock.Failures) > len(semaphore.Failures) {
			semaphore.setFailures(lock)
		}
	}
	// All slots share one queue, so the first slot stands for all of them.
	for _, counts := range in.readTokenAndWaiterCounts(fleet, states[0].Name) {
		semaphore.Waiting = max(semaphore.Waiting, counts.waiters)
	}
	return semaphore, err
}

// setFailures reports the node errors of one slot as those of the semaphore.
func (s *Semaphore) setFailures(slot *Lock) {
	s.Failures = slot.Failures
	s.Errors = nil
	for _, onNode := range slot.Nodes {
		if onNode.Error != "" {
			s.Errors = append(s.Errors, NodeFailure{Node: onNode.Node, Error: onNode.Error})
		}
	}
}

// maxPermitsToListAllSlots is the largest semaphore for which the table lists the free slots too.
const maxPermitsToListAllSlots = 100

// Print prints a headline, a table of the slots, and the errors of nodes that could not be read.
func (s *Semaphore) Print(page *display.Page) {
	page.Paragraph(display.Bold.Sprintf("%s", s.Name), s.headline(), 2)
	page.Line()
	onlyHeld := s.Permits > maxPermitsToListAllSlots
	var rows [][]any
	for i, slot := range s.Slots {
		row := []any{display.Dim.Sprintf("%d", i+1), slot.Name}
		switch {
		case slot.Held:
			row = append(row, slot.Value, TimeLeft(slot.Left), slot.AgreeingNodes)
		case onlyHeld:
			continue
		case slot.MayBeHeld:
			row = append(row, display.Yellow.Sprintf("unknown"))
		default:
			row = append(row, display.Dim.Sprintf("free"))
		}
		rows = append(rows, row)
	}
	page.Table([]string{"", "SLOT", "VALUE", "LEFT", "NODES"}, rows)
	if onlyHeld {
		page.Note(s.describeUnlistedSlots())
	}
	if s.Held == 0 {
		NoteIfPattern(page, s.Name)
	}
	if len(s.Errors) > 0 {
		page.Line()
	}
	for _, failure := range s.Errors {
		page.Paragraph(display.Span{}, failure.Node+": "+failure.Error, 2)
	}
	s.Failures.printNote(page)
	if s.HasForeignValue {
		page.Note(foreignValueNote)
	}
}

// headline returns the sentence that follows the semaphore's name, and says how many permits are held.
func (s *Semaphore) headline() string {
	text := describeUnknownState(s.Failures)
	if s.MajorityAnswered {
		text = fmt.Sprintf("%d of %d permits are held", s.Held, s.Permits)
	}
	if s.Waiting > 0 {
		text += fmt.Sprint("; waiters: ", s.Waiting)
	}
	return text
}

// describeUnlistedSlots returns the note below a table that lists only the held slots.
func (s *Semaphore) describeUnlistedSlots() string {
	unknown := 0
	for _, slot := range s.Slots {
		if slot.MayBeHeld {
			unknown++
		}
	}
	text := "only held slots are listed"
	if unknown > 0 {
		text += fmt.Sprintf("; slots in an unknown state: %d", unknown)
	}
	return text
}
