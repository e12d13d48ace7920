package quorum_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/quorum"
)

// TestScenes plays the scenes in testdata. The README there lists their verbs.
func TestScenes(t *testing.T) {
	scenario.Run(t, "testdata/*.txt", scenario.Options{}, func(t *testing.T, script *scenario.Script) {
		var player roundPlayer
		script.Play(t, player.act, player.want)
	})
}

// roundPlayer plays the lines of a scene on a Round.
type roundPlayer struct {
	round *quorum.Round
	// nodes is the number of nodes of the round.
	nodes int
	// lastStep is what the latest vote or abandonment has changed.
	lastStep quorum.Step
}

// act carries out one action, and records the state of the round afterwards.
func (p *roundPlayer) act(s *scenario.Step) {
	verb := s.OneOf("round", "node", "abandon")
	if (verb == "round") != (p.round == nil) {
		s.Fatalf(`a scene has one "round" action, which comes first`)
	}
	switch verb {
	case "round":
		p.nodes = s.IntOption("n", 0)
		p.round = quorum.NewRound(p.nodes, t0, s.DurationOption("ttl", ttl), s.DurationOption("drift", drift))
		s.Record(fmt.Sprintf("valid until %v, %d of %d win", p.round.Until().Sub(t0), quorum.Majority(p.nodes), p.nodes))
		return
	case "node":
		now := t0.Add(s.DurationOption("at", 0))
		i := s.Int()
		if i < 0 || i >= p.nodes {
			s.Fatalf("there is no node %d", i)
		}
		name := s.OneOf("granted", "refused", "unknown")
		vote := answers[slices.IndexFunc(answers, func(v quorum.Vote) bool { return v.String() == name })]
		p.lastStep = p.round.Reply(i, vote, now)
	case "abandon":
		p.lastStep = p.round.Abandon()
	}
	s.Record(p.votes() + " " + p.outcome())
	if len(p.lastStep.Release) > 0 {
		s.Record(p.release())
	}
}

// want checks the outcome of the round, or the releases that the latest action has asked for.
func (p *roundPlayer) want(s *scenario.Step) {
	if p.round == nil {
		s.Fatalf("no round has started")
	}
	got := p.outcome()
	if s.Peek() == "release" {
		got = p.release()
	}
	if s.Rest() != got {
		s.Errorf("got %q", got)
	}
}

// votes returns a letter for the vote of each node, or a dot if the vote is pending.
func (p *roundPlayer) votes() string {
	var letters strings.Builder
	for i := range p.nodes {
		letters.WriteByte(".gru"[p.round.Vote(i)])
	}
	return letters.String()
}

// outcome describes the outcome of the round, and whether the latest action has decided the round.
func (p *roundPlayer) outcome() string {
	if p.lastStep.Decided {
		return p.round.Outcome().String() + ", decided now"
	}
	return p.round.Outcome().String()
}

// release describes the nodes on which the latest action has asked for a release.
func (p *roundPlayer) release() string {
	if len(p.lastStep.Release) == 0 {
		return "release nothing"
	}
	return "release " + strings.Trim(fmt.Sprint(p.lastStep.Release), "[]")
}
