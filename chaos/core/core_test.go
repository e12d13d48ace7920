package core

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/quorum"
)

// The oracle finds flaws, and shows the round. That it finds none in package quorum is tested there.
func TestFlaws(t *testing.T) {
	after := func(change func(a *attempt, e event, s *quorum.Step)) func(*attempt, event) quorum.Step {
		return func(a *attempt, e event) quorum.Step {
			s := a.step(e)
			change(a, e, &s)
			return s
		}
	}
	for why, flaw := range map[string]func(*attempt, event) quorum.Step{
		"outcome|the vote of": func(a *attempt, e event) quorum.Step { // a minority wins: who does not answer counts
			if e.vote == quorum.Unknown {
				e.vote = quorum.Granted
			}
			return a.step(e)
		},
		"want late": func(a *attempt, e event) quorum.Step { // by a nanosecond
			if e != leave {
				e.now = e.now.Add(-1)
			}
			return a.step(e)
		},
		"for ever": after(func(_ *attempt, e event, s *quorum.Step) { // late grants stay
			if !s.Decided && e != leave {
				s.Release = nil
			}
		}),
		"may hold": after(func(a *attempt, _ event, s *quorum.Step) {
			s.Release = slices.DeleteFunc(s.Release, func(i int) bool { return a.Vote(i) == quorum.Unknown })
		}),
		"decided false": after(func(_ *attempt, _ event, s *quorum.Step) { s.Decided = false }),
		"twice at once": after(func(_ *attempt, _ event, s *quorum.Step) { s.Release = slices.Repeat(s.Release, 2) }),
	} {
		all, some := newGame(), newGame()
		all.step, some.step = flaw, flaw
		all.exhaust(3, nil, times[1:3])
		for _, r := range []Result{all.Result, some.random(1, 5000)} {
			if text := fmt.Sprint(r.Wrong); !regexp.MustCompile("(?s)nodes:\n\t.*(" + why + ")").MatchString(text) {
				t.Errorf("%q was not found in %d rounds: %v", why, r.Rounds, r.Wrong)
			}
		}
	}
}
