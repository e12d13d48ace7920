package quorum_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

const (
	ttl   = 10 * time.Second
	drift = 102 * time.Millisecond
)

var (
	t0         = time.Unix(1_700_000_000, 0)
	until      = t0.Add(ttl - drift)
	lastMoment = until.Add(-time.Nanosecond) // the last moment at which a round can be won

	answers = []quorum.Vote{quorum.Granted, quorum.Refused, quorum.Unknown}
)

// tally counts the votes of a round by kind.
type tally struct{ granted, refused, unknown, pending int }

func count(votes []quorum.Vote) tally {
	var n [4]int
	for _, v := range votes {
		n[v]++
	}
	return tally{n[quorum.Granted], n[quorum.Refused], n[quorum.Unknown], n[quorum.Pending]}
}

// wins is the definition of a majority: more votes than all the others together.
func (t tally) wins() bool { return t.granted > t.refused+t.unknown+t.pending }

// endings tries all possible answers for the pending votes. It reports whether some of
// them win, and whether all do.
func (t tally) endings() (some, all bool) {
	all = true
	for g := 0; g <= t.pending; g++ {
		for r := 0; g+r <= t.pending; r++ {
			end := tally{t.granted + g, t.refused + r, t.unknown + t.pending - g - r, 0}
			some = some || end.wins()
			all = all && end.wins()
		}
	}
	return some, all
}

// oracle says what the outcome of a round with these votes must be. It is deliberately
// simple: it computes no majority, and looks at every ending.
func oracle(votes []quorum.Vote, now time.Time, certain bool) quorum.Outcome {
	t := count(votes)
	some, all := t.endings()
	switch {
	case !some && certain:
		// May a majority have the value? The nodes that said nothing may, and the pending ones
		// may say anything.
		t.granted, t.unknown = t.granted+t.unknown, 0
		if may, surely := t.endings(); surely {
			return quorum.NoQuorum
		} else if !may {
			return quorum.Held
		} else if !now.Before(until) {
			return quorum.Late
		}
		return quorum.Undecided
	case !some:
		// Why was it lost? Assume that the nodes that refused had granted. If that could
		// win, another holder was the reason; otherwise it was the missing answers.
		t.granted, t.refused = t.granted+t.refused, 0
		if could, _ := t.endings(); could {
			return quorum.Held
		}
		return quorum.NoQuorum
	case !now.Before(until):
		return quorum.Late
	case all:
		return quorum.Won
	}
	return quorum.Undecided
}

// event is a reply, or an Abandon if node < 0.
type event struct {
	node int
	vote quorum.Vote
	now  time.Time
}

func (e event) String() string {
	if e.node < 0 {
		return "abandon"
	}
	return fmt.Sprintf("%d %v at until%+d", e.node, e.vote, e.now.Sub(until))
}

// play runs the events through a round and compares every step with the oracle. It also repeats each
// event, and passes Pending as a vote. Neither may change anything.
func play(t *testing.T, n int, events []event, certain bool) {
	r := quorum.NewRound(n, t0, ttl, drift)
	r.Certain = certain
	votes, outcome := make([]quorum.Vote, n), quorum.Undecided
	for k, e := range events {
		var want quorum.Step
		step := func(got quorum.Step) {
			if got.Decided != want.Decided || !slices.Equal(got.Release, want.Release) || r.Outcome() != outcome {
				t.Fatalf("N=%d, certain: %v, at %v: %v and %+v, want %v and %+v", n, certain, events[:k+1], r.Outcome(), got, outcome, want)
			}
			want = quorum.Step{}
		}
		if e.node < 0 {
			if outcome == quorum.Undecided || outcome == quorum.Won {
				want, outcome = quorum.Step{Decided: outcome == quorum.Undecided, Release: notRefused(votes)}, quorum.Abandoned
			}
			step(r.Abandon())
			step(r.Abandon())
			continue
		}
		step(r.Reply(e.node, quorum.Pending, e.now))
		if votes[e.node] == quorum.Pending {
			votes[e.node] = e.vote
			want, outcome = expect(votes, e, outcome, certain)
		}
		step(r.Reply(e.node, e.vote, e.now))
		for _, v := range answers {
			step(r.Reply(e.node, v, e.now))
		}
	}
	for i, v := range votes {
		if r.Vote(i) != v {
			t.Fatalf("after %v: vote of %d is %v, want %v", events, i, r.Vote(i), v)
		}
	}
}

// expect returns the step and the outcome that the reply e must lead to. votes already
// contains the reply.
func expect(votes []quorum.Vote, e event, before quorum.Outcome, certain bool) (quorum.Step, quorum.Outcome) {
	if before == quorum.Undecided {
		after := oracle(votes, e.now, certain)
		switch after {
		case quorum.Undecided:
			return quorum.Step{}, after
		case quorum.Won:
			return quorum.Step{Decided: true}, after
		}
		return quorum.Step{Decided: true, Release: notRefused(votes)}, after
	}
	if before == quorum.Won || e.vote == quorum.Refused {
		return quorum.Step{}, before
	}
	return quorum.Step{Release: []int{e.node}}, before
}

// notRefused returns the nodes that may hold the value, now or when a pending request
// arrives.
func notRefused(votes []quorum.Vote) (nodes []int) {
	for i, v := range votes {
		if v != quorum.Refused {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// TestEveryRound plays all combinations of votes in every order. The validity ends before each of the
// replies, or not at all. The caller abandons the round before each of them, or not at all.
func TestEveryRound(t *testing.T) {
	all := 1
	for n := 1; n <= 5; n++ {
		all *= len(answers) * n
		ballots := ballots(n)
		if len(ballots) != all {
			t.Fatalf("%d ballots of %d nodes, want 3^n × n! = %d", len(ballots), n, all)
		}
		for _, ballot := range ballots {
			for endsAt := range n + 1 {
				for leavesAt := range n + 2 {
					events := script(ballot, endsAt, leavesAt)
					play(t, n, events, false)
					if n < 5 { // larger ones are played at random
						play(t, n, events, true)
					}
				}
			}
		}
	}
}

// ballots are all ways in which n nodes can answer: the last node with each answer, at each place among the others.
func ballots(n int) (all [][]event) {
	if n == 0 {
		return [][]event{nil}
	}
	for _, others := range ballots(n - 1) {
		for at := range n {
			for _, v := range answers {
				all = append(all, slices.Insert(slices.Clone(others), at, event{n - 1, v, lastMoment}))
			}
		}
	}
	return all
}

// script makes the votes arrive at the first moment after the validity, from the endsAt-th on.
// The caller abandons the round before the leavesAt-th.
func script(ballot []event, endsAt, leavesAt int) []event {
	events := slices.Clone(ballot)
	for k := endsAt; k < len(events); k++ {
		events[k].now = until
	}
	if leavesAt <= len(ballot) {
		events = slices.Insert(events, leavesAt, event{node: -1})
	}
	return events
}

// TestRandomRounds does the same at random for larger rounds, with times from long before
// the end of the validity to long after it.
func TestRandomRounds(t *testing.T) {
	times := []time.Time{t0, lastMoment, until, until.Add(time.Nanosecond), until.Add(time.Hour)}
	for range 50_000 {
		n := 1 + rand.IntN(9)
		early := 0 // most rounds must not be late, or other outcomes would be rare
		if rand.IntN(3) == 0 {
			early = rand.IntN(len(times))
		}
		var events []event
		for _, node := range rand.Perm(n) {
			if rand.IntN(n) == 0 {
				early = min(early+rand.IntN(2), len(times)-1)
			}
			events = append(events, event{node, answers[rand.IntN(3)], times[early]})
		}
		if at := rand.IntN(2 * n); at <= n {
			events = slices.Insert(events, at, event{node: -1})
		}
		play(t, n, events, rand.IntN(2) == 0)
	}
}

// FuzzRound turns bytes into a round and its events, two for each. In the first, the low two bits are the vote
// (0: abandon) and the rest is the node. The second moves the clock, in steps that can pass the end of the
// validity. A node may vote twice, and the caller may abandon the round twice.
func FuzzRound(f *testing.F) {
	const g, r, u = 1, 2, 3
	f.Add(uint8(2), false, []byte{g, 0, 1<<2 | g, 1, 2<<2 | g, 2, 0, 0}) // all healthy
	f.Add(uint8(2), true, []byte{r, 0, 1<<2 | r, 0, 2<<2 | g, 0})        // late grant after a loss
	f.Add(uint8(2), false, []byte{g, 0, 1<<2 | g, 255, 2<<2 | g, 0})     // too late
	f.Add(uint8(4), false, []byte{g, 0, g, 0, u, 0, 0, 0, 0, 0})         // duplicates
	f.Fuzz(func(t *testing.T, size uint8, certain bool, data []byte) {
		n, now := 1+int(size)%9, t0
		var events []event
		for ; len(data) >= 2; data = data[2:] {
			now = now.Add(time.Duration(data[1]) * 50 * time.Millisecond)
			e := event{int(data[0]>>2) % n, quorum.Vote(data[0] & 3), now}
			if e.vote == quorum.Pending {
				e.node = -1
			}
			events = append(events, e)
		}
		play(t, n, events, certain)
	})
}
