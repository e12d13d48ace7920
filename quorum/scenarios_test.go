package quorum_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/quorum"
)

// TestScenarios runs the scenarios in testdata. The README there lists their verbs.
func TestScenarios(t *testing.T) {
	scenario.Run(t, "testdata/*.txt", scenario.Options{}, func(t *testing.T, script *scenario.Script) {
		var runner scenarioRunner
		script.Run(t, runner.act, runner.assertWantLine)
	})
}

// scenarioRunner runs the lines of a scenario on a Round.
type scenarioRunner struct {
	round *quorum.Round
	// nodes is the number of nodes of the round.
	nodes int
	// lastStep is what the latest vote or abandonment has changed.
	lastStep quorum.Step
}

// act runs one action, and records the state of the round afterwards.
func (r *scenarioRunner) act(s *scenario.Step) {
	verb := s.OneOf("round", "node", "abandon")
	if (verb == "round") != (r.round == nil) {
		s.Fatalf(`a scenario has one "round" action, which comes first`)
	}
	switch verb {
	case "round":
		r.nodes = s.IntOption("n", 0)
		r.round = quorum.NewRound(r.nodes, t0, s.DurationOption("ttl", ttl), s.DurationOption("drift", drift))
		s.Record(fmt.Sprintf("valid until %v, %d of %d win", r.round.Until().Sub(t0), quorum.Majority(r.nodes), r.nodes))
		return
	case "node":
		now := t0.Add(s.DurationOption("at", 0))
		i := s.Int()
		if i < 0 || i >= r.nodes {
			s.Fatalf("there is no node %d", i)
		}
		name := s.OneOf("granted", "refused", "unknown")
		vote := answers[slices.IndexFunc(answers, func(v quorum.Vote) bool { return v.String() == name })]
		r.lastStep = r.round.Reply(i, vote, now)
	case "abandon":
		r.lastStep = r.round.Abandon()
	}
	s.Record(r.votes() + " " + r.outcome())
	if len(r.lastStep.Release) > 0 {
		s.Record(r.release())
	}
}

// assertWantLine checks the outcome of the round, or the releases that the latest action has asked for.
func (r *scenarioRunner) assertWantLine(s *scenario.Step) {
	if r.round == nil {
		s.Fatalf("no round has started")
	}
	got := r.outcome()
	if s.Peek() == "release" {
		got = r.release()
	}
	if s.Rest() != got {
		s.Errorf("got %q", got)
	}
}

// votes returns a letter for the vote of each node, or a dot if the vote is pending.
func (r *scenarioRunner) votes() string {
	var letters strings.Builder
	for i := range r.nodes {
		letters.WriteByte(".gru"[r.round.Vote(i)])
	}
	return letters.String()
}

// outcome describes the outcome of the round, and whether the latest action has decided the round.
func (r *scenarioRunner) outcome() string {
	if r.lastStep.Decided {
		return r.round.Outcome().String() + ", decided now"
	}
	return r.round.Outcome().String()
}

// release describes the nodes on which the latest action has asked for a release.
func (r *scenarioRunner) release() string {
	if len(r.lastStep.Release) == 0 {
		return "release nothing"
	}
	return "release " + strings.Trim(fmt.Sprint(r.lastStep.Release), "[]")
}
