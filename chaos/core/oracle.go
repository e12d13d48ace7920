package core

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/quorum"
)

// tally is how many nodes voted what.
type tally [quorum.Unknown + 1]int

// wins is whether some of the ways in which a round can go on win, and whether all do.
type wins struct{ some, all bool }

// oracle remembers what it found out about tallies.
type oracle map[tally]wins

// wins tries every way, vote by vote.
func (o oracle) wins(t tally) wins {
	if t[quorum.Pending] == 0 {
		won := t[quorum.Granted] > t[quorum.Refused]+t[quorum.Unknown] // a majority: more than all others together
		return wins{won, won}
	}
	w, known := o[t]
	if !known {
		w.all = true
		for _, vote := range answers {
			next := t
			next[quorum.Pending]--
			next[vote]++
			w = wins{w.some || o.wins(next).some, w.all && o.wins(next).all}
		}
		o[t] = w
	}
	return w
}

// witness watches one round and knows what has to be true of it. It keeps no
// count and makes no decision: it looks at what the nodes may hold.
type witness struct {
	*game
	attempt *attempt
	nodes   []known
	outcome quorum.Outcome
	seen    int // events
}

// known is what a witness knows of a node.
type known struct {
	vote     quorum.Vote
	released bool
	clean    bool // it has refused, or was released after its vote: what is under way may get there after a release
}

// watch judges each event, and then the end: if the round is not a lock, no node may
// hold its value. Whatever is said once more changes nothing.
func (w *witness) watch(events []event) error {
	a := w.attempt
	if !a.Until().Equal(until) {
		return fmt.Errorf("validity ends at %v, not at %v", a.Until(), until)
	}
	for _, e := range events {
		w.seen++
		if e != leave && w.changes(event{e.node, quorum.Pending, e.now}) {
			return errors.New("it was changed by what is no vote")
		}
		if err := cmp.Or(w.judge(e, w.step(a, e)), a.split); err != nil {
			return err
		}
		for _, v := range answers {
			if e != leave {
				e.vote = v
			}
			if w.changes(e) {
				return fmt.Errorf("it was changed by a repetition: %v", e)
			}
		}
	}
	for i, n := range w.nodes {
		if !n.clean && w.outcome != quorum.Won {
			return fmt.Errorf("node %d may hold the value for ever", i+1)
		}
		if a.Vote(i) != n.vote {
			return fmt.Errorf("the vote of node %d is said to be %v", i+1, a.Vote(i))
		}
	}
	return a.split
}

func (w *witness) changes(e event) bool {
	s := w.step(w.attempt, e)
	return s.Decided || len(s.Release) > 0 || w.attempt.Outcome() != w.outcome
}

// verdict is what the round must have come to with an event.
func (w *witness) verdict(e event) quorum.Outcome {
	var t tally
	for _, n := range w.nodes {
		t[n.vote]++
	}
	willing := t // had those that refused granted
	willing[quorum.Granted], willing[quorum.Refused] = t[quorum.Granted]+t[quorum.Refused], 0
	silent := t // had those that said nothing granted
	silent[quorum.Granted], silent[quorum.Unknown] = t[quorum.Granted]+t[quorum.Unknown], 0
	lost := !w.oracle.wins(t).some
	switch {
	case e == leave && w.outcome <= quorum.Won:
		return quorum.Abandoned
	case w.outcome != quorum.Undecided:
		return w.outcome
	case lost && w.certain && !w.oracle.wins(silent).some: // no majority can have the value
		return quorum.Held
	case lost && w.certain && w.oracle.wins(silent).all: // one may have it, whatever is still to come
		return quorum.NoQuorum
	case lost && !w.certain && w.oracle.wins(willing).some:
		return quorum.Held
	case lost && !w.certain:
		return quorum.NoQuorum
	case !e.now.Before(until):
		return quorum.Late
	case w.oracle.wins(t).all:
		return quorum.Won
	}
	return quorum.Undecided
}

// judge says what is wrong with the step that an event has brought.
func (w *witness) judge(e event, step quorum.Step) error {
	if e != leave {
		w.nodes[e.node].vote, w.nodes[e.node].clean = e.vote, e.vote == quorum.Refused
	}
	before, want := w.outcome, w.verdict(e)
	switch w.outcome = w.attempt.Outcome(); {
	case w.outcome != want:
		return fmt.Errorf("outcome %v, want %v", w.outcome, want)
	case step.Decided != (before == quorum.Undecided && want != quorum.Undecided):
		return fmt.Errorf("decided %t, from %v to %v", step.Decided, before, want)
	case len(step.Release) > 0 && want <= quorum.Won:
		return fmt.Errorf("releases %v of a round that is %v", step.Release, want)
	}
	for k, i := range step.Release {
		n := &w.nodes[i]
		switch {
		case slices.Contains(step.Release[:k], i):
			return fmt.Errorf("releases node %d twice at once", i+1)
		case n.vote == quorum.Refused:
			return fmt.Errorf("releases node %d, which refused", i+1)
		case n.released && i != e.node:
			return fmt.Errorf("releases node %d once more for nothing", i+1)
		case n.released:
			w.Again++
		}
		n.released, n.clean = true, n.vote != quorum.Pending
	}
	return nil
}
