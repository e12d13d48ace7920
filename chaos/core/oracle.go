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

// roundChecker feeds the events of one round to an attempt, and checks each step. It derives the expected outcome from
// the oracle, and tracks which nodes may still hold the value. It shares no counting logic with package quorum.
type roundChecker struct {
	*runner
	attempt *attempt
	nodes   []nodeState
	outcome quorum.Outcome
	// applied counts the events that have been fed to the attempt.
	applied int
}

// nodeState is what a roundChecker knows about a node.
type nodeState struct {
	vote     quorum.Vote
	released bool
	// clean is true if the node cannot hold the value, because it refused or was released after its vote. An earlier
	// release does not count, since a request in flight may arrive after it.
	clean bool
}

// checkEvents applies the events and checks each step. A repeated event must change nothing. At the end no node may
// hold the value, unless the round was won.
func (c *roundChecker) checkEvents(events []event) error {
	a := c.attempt
	if !a.Until().Equal(until) {
		return fmt.Errorf("validity expires at %v, want %v", a.Until(), until)
	}
	for _, e := range events {
		c.applied++
		if e != callerAbandons && c.changesState(event{e.node, quorum.Pending, e.now}) {
			return errors.New("a pending vote changed the state of the round")
		}
		if err := cmp.Or(c.checkStep(e, c.step(a, e)), a.disagreement); err != nil {
			return err
		}
		for _, v := range answers {
			if e != callerAbandons {
				e.vote = v
			}
			if c.changesState(e) {
				return fmt.Errorf("a duplicate event changed the state of the round: %v", e)
			}
		}
	}
	for i, n := range c.nodes {
		if !n.clean && c.outcome != quorum.Won {
			return fmt.Errorf("node %d may hold the lock value indefinitely", i+1)
		}
		if a.Vote(i) != n.vote {
			return fmt.Errorf("the vote of node %d is incorrectly reported as %v", i+1, a.Vote(i))
		}
	}
	return a.disagreement
}

func (c *roundChecker) changesState(e event) bool {
	s := c.step(c.attempt, e)
	return s.Decided || len(s.Release) > 0 || c.attempt.Outcome() != c.outcome
}

// expectedOutcome returns the outcome that the round must have after an event.
func (c *roundChecker) expectedOutcome(e event) quorum.Outcome {
	var t tally
	for _, n := range c.nodes {
		t[n.vote]++
	}
	ifRefusedGranted := t
	ifRefusedGranted[quorum.Granted] += t[quorum.Refused]
	ifRefusedGranted[quorum.Refused] = 0
	ifUnknownGranted := t
	ifUnknownGranted[quorum.Granted] += t[quorum.Unknown]
	ifUnknownGranted[quorum.Unknown] = 0
	lost := !c.oracle.wins(t).some
	switch {
	case e == callerAbandons && c.outcome <= quorum.Won:
		return quorum.Abandoned
	case c.outcome != quorum.Undecided:
		return c.outcome
	case lost && c.certain && !c.oracle.wins(ifUnknownGranted).some:
		// No majority can have the value.
		return quorum.Held
	case lost && c.certain && c.oracle.wins(ifUnknownGranted).all:
		// A majority may have the value, whatever the pending votes are.
		return quorum.NoQuorum
	case lost && !c.certain && c.oracle.wins(ifRefusedGranted).some:
		return quorum.Held
	case lost && !c.certain:
		return quorum.NoQuorum
	case !e.now.Before(until):
		return quorum.Late
	case c.oracle.wins(t).all:
		return quorum.Won
	}
	return quorum.Undecided
}

// checkStep returns an error if step is not the correct response to the event.
func (c *roundChecker) checkStep(e event, step quorum.Step) error {
	if e != callerAbandons {
		c.nodes[e.node].vote = e.vote
		c.nodes[e.node].clean = e.vote == quorum.Refused
	}
	before := c.outcome
	want := c.expectedOutcome(e)
	c.outcome = c.attempt.Outcome()
	switch {
	case c.outcome != want:
		return fmt.Errorf("outcome %v, want %v", c.outcome, want)
	case step.Decided != (before == quorum.Undecided && want != quorum.Undecided):
		return fmt.Errorf("step reports Decided=%t for a transition from %v to %v", step.Decided, before, want)
	case len(step.Release) > 0 && want <= quorum.Won:
		return fmt.Errorf("step releases the lock on nodes %v although the outcome of the round is %v", step.Release, want)
	}
	for k, i := range step.Release {
		n := &c.nodes[i]
		switch {
		case slices.Contains(step.Release[:k], i):
			return fmt.Errorf("step releases the lock on node %d twice", i+1)
		case n.vote == quorum.Refused:
			return fmt.Errorf("step releases the lock on node %d, which had refused it", i+1)
		case n.released && i != e.node:
			return fmt.Errorf("step releases the lock on node %d again unnecessarily", i+1)
		case n.released:
			c.Again++
		}
		n.released = true
		n.clean = n.vote != quorum.Pending
	}
	return nil
}
