package main

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/check"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// board is what is known of a demo while it goes on: workers, faults and the probe write
// to it, a screen reads it. Times are counted from its beginning.
type board struct {
	demoCmd
	seed     uint64
	embedded bool               // the nodes are ours, and are broken
	fleet    *redlocktest.Fleet // these
	connect  func(...redlock.Option) (*redlock.Locker, error)
	answer   time.Duration // how long a node has for one
	patience time.Duration // how long a worker waits for a lock
	pace     time.Duration // how many times longer than usual the workers rest

	mu      sync.Mutex
	start   time.Time
	elapsed time.Duration // once it is over
	nodes   []nodeState
	names   map[string]*nameState // those that have a line: what is shared has none
	events  []event
	outage  bool // no majority of the nodes is up
	dry     bool // somebody found no quorum, and nobody has acquired since
	overlap *check.Overlap
	tokens  *check.Tokens
	told    map[string]bool // findings and quarantines, each of which is told once
	stats
}

type nameState struct {
	holders map[int]time.Duration // worker → Until
	latest  int                   // who got it last; 0 if nobody
	count   int                   // acquisitions
	token   uint64
}

// event is something worth a line.
type event struct {
	at time.Duration
	span
}

// keptEvents bounds those in memory; a screen that looks ten times a second misses none.
const keptEvents = 500

func newBoard(d demoCmd) *board {
	all := history.Header{Tokens: true, Leases: true} // is claimed
	b := &board{demoCmd: d, seed: seed(d.Seed), embedded: len(d.Nodes) == 0, patience: 500 * time.Millisecond, pace: 1,
		names: map[string]*nameState{}, overlap: check.NewOverlap(all), tokens: check.NewTokens(all), told: map[string]bool{}}
	for _, name := range lined {
		b.names[name] = &nameState{holders: map[int]time.Duration{}}
	}
	return b
}

// lock locks the board, and returns what unlocks it.
func (b *board) lock() (unlock func()) {
	b.mu.Lock()
	return b.mu.Unlock
}

// begin starts the run.
func (b *board) begin(nodes []redlock.NodeState) {
	defer b.lock()()
	b.start = time.Now()
	for _, n := range nodes {
		b.nodes = append(b.nodes, nodeState{addr: n.Node, state: "up", style: green})
	}
}

// now is 0 until the run begins.
func (b *board) now() time.Duration { return when(b.start.IsZero(), 0, time.Since(b.start)) }

// tell adds an event. Called with the lock held.
func (b *board) tell(s style, format string, args ...any) {
	b.events = append(b.events[max(0, len(b.events)-keptEvents):], event{b.now(), s.of(format, args...)})
}

// say adds an event.
func (b *board) say(s style, format string, args ...any) {
	defer b.lock()()
	b.tell(s, format, args...)
}

// asks notes that a worker begins to wait.
func (b *board) asks() {
	defer b.lock()()
	b.waiting++
}

// got notes that a worker has what it wanted, and returns how often its name was
// acquired, if it has a line. Only who wants one name alone is part of the figures:
// the others wait longer by their nature.
func (b *board) got(c claim) (nth int) {
	defer b.lock()()
	b.waiting--
	b.took[c.way]++
	for _, name := range c.names {
		if n := b.names[name]; n != nil {
			n.count++
			n.latest, n.token, n.holders[c.Client], nth = c.Client, c.Token, c.Until, n.count
		}
	}
	if c.way == asOne {
		if b.dry {
			b.tell(green, "recovered: w%d got %q, %s after the last acquisition", c.Client, c, short(c.Return-b.last))
		}
		b.dry = false
		b.acquire(c.Return, c.Return-c.Call)
	}
	return nth
}

// gaveUp notes that Lock has returned an error, or nil because the run is over.
func (b *board) gaveUp(c claim, err error) {
	defer b.lock()()
	b.waiting--
	switch {
	case errors.Is(err, redlock.ErrHeld):
		b.held++
	case errors.Is(err, redlock.ErrNoQuorum):
		if b.noQuorum++; !b.dry { // one line for all until somebody gets a lock again
			b.dry = true
			b.tell(red, "w%d gave up on %q after %s: %s", c.Client, c, short(c.Return-c.Call), b.reason(err))
		}
	case err != nil:
		if b.failed++; b.failed == 1 {
			b.tell(red, "w%d, %q: %s", c.Client, c, b.reason(err))
		}
	}
}

// reason is what an error of the library says; only its first part, without
// the nodes, where the faults are ours and known.
func (b *board) reason(err error) string {
	first, _, _ := strings.Cut(err.Error(), ";")
	return when(b.embedded, first, err.Error())
}

// believes notes until when a worker does in its lock; 0 for no longer.
func (b *board) believes(c claim, until time.Duration) {
	defer b.lock()()
	for _, name := range c.names {
		if n := b.names[name]; n != nil {
			n.holders[c.Client] = until
		}
	}
}

// letGo notes that a worker is about to call Unlock, or that its lock is over, and has
// the checkers of the chaos suite judge the claim.
func (b *board) letGo(c claim) {
	b.believes(c, 0)
	defer b.lock()()
	if c.Return >= c.End {
		return // nobody believed in it
	}
	if c.way == asKeeper && c.End-c.Return > b.TTL {
		b.renewed++
	}
	for _, c.Name = range c.names {
		b.overlap.Add(c.Record)
		b.tokens.Add(c.Record)
	}
	n, tokens := b.found(b.overlap.Result()), b.tokens.Result()
	b.crowded[c.way] += n - b.overlaps
	b.overlaps, b.compared, b.falls = n, tokens.Checked, b.found(tokens)
}

// found tells what a checker has found since it was asked last, and how much it is in
// all. Of many findings it keeps the first.
func (b *board) found(r check.Result) (n int) {
	for _, more := range r.Counts {
		n += more
	}
	for _, f := range r.Findings {
		if !b.told[f.Text] {
			b.told[f.Text] = true
			b.tell(red, "%s", sentence(f))
		}
	}
	return n
}

// sentence is a finding in few words.
func sentence(f check.Finding) string {
	first, last := f.Records[0], f.Records[len(f.Records)-1]
	if f.Kind != check.DoubleGrant && f.Kind != check.TooMany {
		return fmt.Sprintf("TOKEN: w%d got %q with %d, after w%d with %d", last.Client, f.Name, last.Token, first.Client, first.Token)
	}
	var who []string
	from, to := first.Believed()
	for _, r := range f.Records {
		since, until := r.Believed()
		from, to = max(from, since), min(to, until)
		who = append(who, fmt.Sprintf("%sw%d", when(r.Mode == history.Shared, "reader ", ""), r.Client))
	}
	return fmt.Sprintf("OVERLAP: %s held %q at once for %s, until %s", strings.Join(who, " and "), f.Name, short(to-from), clock(to))
}

// unlocked notes what Unlock said. The lock was deleted by an operator at void, unless that is 0.
func (b *board) unlocked(c claim, void time.Duration, err error) {
	defer b.lock()()
	switch {
	case errors.Is(err, redlock.ErrLost):
		why := "not renewed in time"
		if b.lost++; void > 0 {
			b.forced++
			why = "told " + short(b.now()-void) + " after ForceUnlock"
		}
		b.tell(yellow, "lock lost: w%d, %q, token %d, %s", c.Client, c, c.Token, why)
	case errors.Is(err, redlock.ErrNoQuorum):
		b.unconfirmed++
	case err != nil:
		b.tell(red, "unlock: w%d, %q: %v", c.Client, c, err)
	case void > 0: // nodes that ForceUnlock did not reach had it set again, or the run ended before a renewal
		b.tell(yellow, "w%d was not told that %q was deleted before it unlocked", c.Client, c)
	}
}

// slot is the grain of availability: a slot in which no lock at all was
// acquired counts as unavailable.
const slot = 100 * time.Millisecond

// stats are the totals of a demo. Pure: it reads no clock.
type stats struct {
	waiting     int
	noQuorum    int // attempts given up because too few nodes answered
	held        int // attempts given up because somebody else had the lock
	failed      int // attempts that ended with any other error
	lost        int // locks that were lost while they were held
	unconfirmed int // releases that no majority confirmed at once
	overlaps    int
	compared    int       // tokens, with those before
	falls       int       // that were not above those before
	renewed     int       // locks that were held for longer than a TTL
	forced      int       // of those lost, the ones that an operator had deleted
	took        [ways]int // acquisitions by way
	crowded     [ways]int // overlaps by the way of who was reported last
	faults      [len(tales)]int
	emptied     int // restarts without data
	settled     int // quarantines after these that are over

	waits   check.Spread
	slots   []int32       // acquisitions in each: 3 MB a day
	last    time.Duration // of the acquisitions
	longest time.Duration // without an acquisition
}

// acquire counts a lock that was acquired at a moment after a wait.
func (s *stats) acquire(at, wait time.Duration) {
	s.waits.Take(wait)
	s.upTo(at + slot)[at/slot]++
	s.longest, s.last = max(s.longest, at-s.last), max(s.last, at)
}

// upTo are the slots that are over at a moment.
func (s *stats) upTo(at time.Duration) []int32 {
	n := int(at / slot)
	s.slots = append(s.slots, make([]int32, max(0, n-len(s.slots)))...)
	return s.slots[:n]
}

// available counts those in which a lock was acquired, and all of them. The share in
// per cent is rounded down, so that 100 means all.
func (s *stats) available(at time.Duration) (good, all int, share float64) {
	for _, n := range s.upTo(at) {
		good += min(1, int(n))
		all++
	}
	return good, all, float64(good*1000/max(1, all)) / 10
}

// givenUp is the number of attempts that ended without the lock.
func (s *stats) givenUp() int { return s.noQuorum + s.held + s.failed }

// shared is the number of acquisitions that others may have beside them.
func (s *stats) shared() int { return s.took[asReader] + s.took[asPermit] }

// order says whether tokens rise.
func (s *stats) order() span {
	return when(s.falls == 0, green.of("rising"), red.of("%s", some(s.falls, "violation")))
}
