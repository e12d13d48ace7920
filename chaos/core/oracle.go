package core

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/redlock/quorum"
)

// tally counts the nodes by their vote.
type tally [quorum.Unknown + 1]int

// wins says whether a round reaches a majority for some values of its pending votes, and whether it does for all.
type wins struct{ some, all bool }

// oracle finds out by brute force whether a tally can reach a majority. The map caches its answers.
type oracle map[tally]wins

// wins tries every value for each pending vote.
func (o oracle) wins(t tally) wins {
	if t[quorum.Pending] == 0 {
		// The grants are a majority if they outnumber all other votes together.
		won := t[quorum.Granted] > t[quorum.Refused]+t[quorum.Unknown]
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

// referee feeds the events of one round to an attempt, and checks each step. It derives the expected outcome from the
// oracle, and tracks which nodes may still hold the value. It shares no counting logic with package quorum.
type referee struct {
	*game
	attempt *attempt
	nodes   []nodeState
	outcome quorum.Outcome
	// played counts the events that have been fed to the attempt.
	played int
}

// nodeState is what a referee knows about a node.
type nodeState struct {
	vote     quorum.Vote
	released bool
	// clean is true if the node cannot hold the value, because it refused or was released after its vote. An earlier
	// release does not count, since a request in flight may arrive after it.
	clean bool
}

// watch plays the events and checks each step. A repeated event must change nothing. At the end no node may hold the
// value, unless the round was won.
func (r *referee) watch(events []event) error {
	a := r.attempt
	if !a.Until().Equal(until) {
		return fmt.Errorf("validity expires at %v, want %v", a.Until(), until)
	}
	for _, e := range events {
		r.played++
		if e != ownerLeaves && r.changes(event{e.node, quorum.Pending, e.now}) {
			return errors.New("a pending vote changed the state of the round")
		}
		if err := cmp.Or(r.judge(e, r.step(a, e)), a.disagreement); err != nil {
			return err
		}
		for _, v := range answers {
			if e != ownerLeaves {
				e.vote = v
			}
			if r.changes(e) {
				return fmt.Errorf("a duplicate event changed the state of the round: %v", e)
			}
		}
	}
	for i, n := range r.nodes {
		if !n.clean && r.outcome != quorum.Won {
			return fmt.Errorf("node %d may hold the lock value indefinitely", i+1)
		}
		if a.Vote(i) != n.vote {
			return fmt.Errorf("the vote of node %d is incorrectly reported as %v", i+1, a.Vote(i))
		}
	}
	return a.disagreement
}

func (r *referee) changes(e event) bool {
	s := r.step(r.attempt, e)
	return s.Decided || len(s.Release) > 0 || r.attempt.Outcome() != r.outcome
}

// expectedOutcome returns the outcome that the round must have after an event.
func (r *referee) expectedOutcome(e event) quorum.Outcome {
	var t tally
	for _, n := range r.nodes {
		t[n.vote]++
	}
	ifRefusedGranted := t
	ifRefusedGranted[quorum.Granted] += t[quorum.Refused]
	ifRefusedGranted[quorum.Refused] = 0
	ifUnknownGranted := t
	ifUnknownGranted[quorum.Granted] += t[quorum.Unknown]
	ifUnknownGranted[quorum.Unknown] = 0
	lost := !r.oracle.wins(t).some
	switch {
	case e == ownerLeaves && r.outcome <= quorum.Won:
		return quorum.Abandoned
	case r.outcome != quorum.Undecided:
		return r.outcome
	case lost && r.certain && !r.oracle.wins(ifUnknownGranted).some:
		// No majority can have the value.
		return quorum.Held
	case lost && r.certain && r.oracle.wins(ifUnknownGranted).all:
		// A majority may have the value, whatever the pending votes are.
		return quorum.NoQuorum
	case lost && !r.certain && r.oracle.wins(ifRefusedGranted).some:
		return quorum.Held
	case lost && !r.certain:
		return quorum.NoQuorum
	case !e.now.Before(until):
		return quorum.Late
	case r.oracle.wins(t).all:
		return quorum.Won
	}
	return quorum.Undecided
}

// judge returns an error if step is not the correct response to the event.
func (r *referee) judge(e event, step quorum.Step) error {
	if e != ownerLeaves {
		r.nodes[e.node].vote = e.vote
		r.nodes[e.node].clean = e.vote == quorum.Refused
	}
	before := r.outcome
	want := r.expectedOutcome(e)
	r.outcome = r.attempt.Outcome()
	switch {
	case r.outcome != want:
		return fmt.Errorf("outcome %v, want %v", r.outcome, want)
	case step.Decided != (before == quorum.Undecided && want != quorum.Undecided):
		return fmt.Errorf("step reports Decided=%t for a transition from %v to %v", step.Decided, before, want)
	case len(step.Release) > 0 && want <= quorum.Won:
		return fmt.Errorf("step releases the lock on nodes %v although the outcome of the round is %v", step.Release, want)
	}
	for k, i := range step.Release {
		n := &r.nodes[i]
		switch {
		case slices.Contains(step.Release[:k], i):
			return fmt.Errorf("step releases the lock on node %d twice", i+1)
		case n.vote == quorum.Refused:
			return fmt.Errorf("step releases the lock on node %d, which had refused it", i+1)
		case n.released && i != e.node:
			return fmt.Errorf("step releases the lock on node %d again unnecessarily", i+1)
		case n.released:
			r.Again++
		}
		n.released = true
		n.clean = n.vote != quorum.Pending
	}
	return nil
}
