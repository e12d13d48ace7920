package core

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/quorumlock/redlock/quorum"
)

// The oracle must detect each injected bug, in both exhaustive and random rounds, and print the round. Each key is a
// regular expression for the expected error. The tests of package quorum run the oracle on the real code.
func TestOracleDetectsInjectedBugs(t *testing.T) {
	withAlteredResult := func(change func(a *attempt, e event, s *quorum.Step)) func(*attempt, event) quorum.Step {
		return func(a *attempt, e event) quorum.Step {
			s := a.step(e)
			change(a, e, &s)
			return s
		}
	}
	for wantPattern, buggyStep := range map[string]func(*attempt, event) quorum.Step{
		"outcome|the vote of": func(a *attempt, e event) quorum.Step {
			// A node that does not answer counts as a grant, so a minority can win.
			if e.vote == quorum.Unknown {
				e.vote = quorum.Granted
			}
			return a.step(e)
		},
		"want late": func(a *attempt, e event) quorum.Step {
			// The validity lasts one nanosecond too long.
			if e != callerAbandons {
				e.now = e.now.Add(-1)
			}
			return a.step(e)
		},
		"indefinitely": withAlteredResult(func(_ *attempt, e event, s *quorum.Step) {
			// Late grants are never released.
			if !s.Decided && e != callerAbandons {
				s.Release = nil
			}
		}),
		"may hold": withAlteredResult(func(a *attempt, _ event, s *quorum.Step) {
			s.Release = slices.DeleteFunc(s.Release, func(i int) bool { return a.Vote(i) == quorum.Unknown })
		}),
		"Decided=false":          withAlteredResult(func(_ *attempt, _ event, s *quorum.Step) { s.Decided = false }),
		`lock on node \d+ twice`: withAlteredResult(func(_ *attempt, _ event, s *quorum.Step) { s.Release = slices.Repeat(s.Release, 2) }),
	} {
		exhaustive, randomized := newRunner(), newRunner()
		exhaustive.step, randomized.step = buggyStep, buggyStep
		exhaustive.exhaust(3, nil, voteTimes[1:3])
		for _, r := range []Result{exhaustive.Result, randomized.random(1, 5000)} {
			if text := fmt.Sprint(r.Wrong); !regexp.MustCompile("(?s)nodes:\n\t.*(" + wantPattern + ")").MatchString(text) {
				t.Errorf("%q was not found in %d rounds: %v", wantPattern, r.Rounds, r.Wrong)
			}
		}
	}
}
