// Package listcmd implements "redlock list", which prints the result of Groups.List: the held locks,
// each with its holder and its remaining lifetime.
package listcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
)

// Command holds the argument and the flags of "redlock list".
type Command struct {
	NamePrefix string `arg:"" optional:"" name:"prefix" help:"List only locks whose names have this prefix."`
	connect.Flags
	cli.FormatFlags
}

// report is the output of "redlock list".
type report struct {
	// MajorityAnswered is true if enough nodes answered for the list to be complete.
	MajorityAnswered bool         `json:"known"`
	Locks            []listedLock `json:"locks"`

	// prefix is what was looked for: the flag --prefix, followed by the argument.
	prefix string
}

// listedLock is one lock in the output.
type listedLock struct {
	Name string `json:"name"`
	// Held is false if the lock may or may not be held, depending on nodes that could not be read.
	Held bool `json:"held"`
	// Holder is the text with which the holder describes itself (see redlock.Meta).
	Holder string `json:"holder,omitempty"`
	// Readers are the shortened values of the holders of a shared lock.
	Readers []string       `json:"readers,omitempty"`
	Left    display.Millis `json:"left_ms"`

	// holderText describes the holder or the readers in the table, or says why they are unknown.
	holderText string
}

// Run prints the held locks and returns the exit status. If too few nodes answer, it prints what the
// other nodes have reported, and fails.
func (c *Command) Run(streams cli.Streams) int {
	lockers, err := c.OpenUnguarded()
	if err != nil {
		return streams.Fail(err)
	}
	defer lockers.Close()
	states, readErr := lockers.List(context.Background(), c.NamePrefix)
	if name, isSharded := connect.FindShardedNode(lockers.Lockers()...); isSharded && readErr != nil {
		return streams.Failf(cli.ExitUsage, "redlock: node %s: %v", name, connect.ErrKeysAreSharded)
	}
	if err := c.VerifyRead(readErr, c.Fleets()...); err != nil {
		return streams.Fail(err)
	}
	inspector := lockview.Inspector{Lockers: lockers, Flags: &c.Flags}
	result := &report{MajorityAnswered: readErr == nil, Locks: []listedLock{}, prefix: c.Prefix + c.NamePrefix}
	for _, state := range states {
		result.Locks = append(result.Locks, newListedLock(inspector.Summarize(state)))
	}
	c.WriteReport(streams.Stdout, result)
	if readErr != nil {
		return lockview.Fail(streams, readErr)
	}
	if len(states) == 0 && c.WantsJSON(streams.Stdout) && lockview.LooksLikePattern(result.prefix) {
		fmt.Fprintln(streams.Stderr, "redlock: "+lockview.PatternNote) // The JSON has no place for a note.
	}
	return cli.ExitOK
}

func newListedLock(lock *lockview.Lock) listedLock {
	holderText := cmp.Or(lock.Holder, "unnamed client")
	if lock.Readers != nil {
		holderText = "shared by " + lockview.DescribeReaders(lock.State.Readers)
	}
	if lock.HasForeignReaders() {
		holderText = "readers in another namespace"
	}
	if !lock.Held {
		holderText = lock.DescribeDoubt()
	}
	return listedLock{
		Name:       lock.Name,
		Held:       lock.Held,
		Holder:     lock.Holder,
		Readers:    lock.Readers,
		Left:       lock.Left,
		holderText: holderText,
	}
}

// Print prints a table of the locks.
func (r *report) Print(page *display.Page) {
	var rows [][]any
	for _, lock := range r.Locks {
		rows = append(rows, lock.tableRows(max(20, page.WrapWidth()))...)
	}
	switch {
	case rows != nil:
		page.Table([]string{"NAME", "LEFT", "HOLDER"}, rows)
	case !r.MajorityAnswered:
		// The error that follows says why nothing is known.
	case r.prefix == "":
		page.Paragraph(display.Span{}, "no locks are held", 2)
	default:
		// Paragraph would collapse whitespace in the prefix.
		page.Line(display.Tab(0), display.Normal.Sprintf("no held locks match the prefix %q", r.prefix))
		lockview.NoteIfPattern(page, r.prefix)
	}
}

// tableRows returns the rows for one lock on a page of the given width. A long name gets rows of its
// own, because a wide first column would push all holders off the screen.
func (l listedLock) tableRows(width int) [][]any {
	var rows [][]any
	name := quoteIfNeeded(l.Name)
	if runes := []rune(name); len(runes) > width/2 {
		for part := range slices.Chunk(runes, width-2) {
			rows = append(rows, []any{string(part)})
		}
		name = ""
	}
	if !l.Held {
		return append(rows, []any{name, "", display.Yellow.Sprintf("%s", l.holderText)})
	}
	return append(rows, []any{name, lockview.TimeLeft(l.Left), l.holderText})
}

// quoteIfNeeded returns the name as a Go string literal if any of its characters needs an escape.
func quoteIfNeeded(name string) string {
	quoted := strconv.Quote(name)
	if quoted == `"`+name+`"` {
		return name
	}
	return quoted
}
