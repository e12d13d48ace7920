package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/quorum"
)

// All rounds are played, and they come to all that they can. (Package chaos plays five nodes.)
func TestExhaust(t *testing.T) {
	rounds := 0
	for n, orders := 1, 1; n <= 4; n++ {
		orders *= 3 * n
		rounds += orders * (n + 1) * (n + 2)
	}
	r := Exhaust(4)
	if r.Wrong != nil || r.Rounds != rounds || slices.Min(r.Outcomes[quorum.Won:]) < rounds/200 || r.Again < rounds/10 {
		t.Errorf("%+v, want %d rounds", r, rounds)
	}
}

// The same seed gives the same, another gives another.
func TestRandom(t *testing.T) {
	r := Random(1, 50_000)
	if r.Wrong != nil || slices.Min(r.Outcomes[quorum.Won:]) == 0 || r != Random(1, 50_000) || Random(2, 100) == Random(1, 100) {
		t.Errorf("%+v", r)
	}
}

// The oracle finds flaws, and shows the round.
func TestFlaws(t *testing.T) {
	after := func(change func(a *attempt, e event, s *quorum.Step)) func(*attempt, event) quorum.Step {
		return func(a *attempt, e event) quorum.Step {
			s := a.step(e)
			change(a, e, &s)
			return s
		}
	}
	for why, flaw := range map[string]func(*attempt, event) quorum.Step{
		"outcome": func(a *attempt, e event) quorum.Step { // a minority wins: who does not answer counts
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
			if text := fmt.Sprint(r.Wrong); !strings.Contains(text, "nodes:\n\t") || !strings.Contains(text, why) {
				t.Errorf("%q was not found in %d rounds: %v", why, r.Rounds, r.Wrong)
			}
		}
	}
}
