package core

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/quorum"
)

// The oracle must find each injected flaw and print the round. The tests of package quorum run it on the real code.
func TestFlaws(t *testing.T) {
	after := func(change func(a *attempt, e event, s *quorum.Step)) func(*attempt, event) quorum.Step {
		return func(a *attempt, e event) quorum.Step {
			s := a.step(e)
			change(a, e, &s)
			return s
		}
	}
	for why, flaw := range map[string]func(*attempt, event) quorum.Step{
		"outcome|the vote of": func(a *attempt, e event) quorum.Step {
			// A node that does not answer counts as a grant, so a minority can win.
			if e.vote == quorum.Unknown {
				e.vote = quorum.Granted
			}
			return a.step(e)
		},
		"want late": func(a *attempt, e event) quorum.Step {
			// The validity lasts one nanosecond too long.
			if e != ownerLeaves {
				e.now = e.now.Add(-1)
			}
			return a.step(e)
		},
		"indefinitely": after(func(_ *attempt, e event, s *quorum.Step) {
			// Late grants are never released.
			if !s.Decided && e != ownerLeaves {
				s.Release = nil
			}
		}),
		"may hold": after(func(a *attempt, _ event, s *quorum.Step) {
			s.Release = slices.DeleteFunc(s.Release, func(i int) bool { return a.Vote(i) == quorum.Unknown })
		}),
		"Decided=false":          after(func(_ *attempt, _ event, s *quorum.Step) { s.Decided = false }),
		`lock on node \d+ twice`: after(func(_ *attempt, _ event, s *quorum.Step) { s.Release = slices.Repeat(s.Release, 2) }),
	} {
		all, some := newGame(), newGame()
		all.step, some.step = flaw, flaw
		all.exhaust(3, nil, voteTimes[1:3])
		for _, r := range []Result{all.Result, some.random(1, 5000)} {
			if text := fmt.Sprint(r.Wrong); !regexp.MustCompile("(?s)nodes:\n\t.*(" + why + ")").MatchString(text) {
				t.Errorf("%q was not found in %d rounds: %v", why, r.Rounds, r.Wrong)
			}
		}
	}
}
