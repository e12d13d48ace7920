package quorum_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/quorum"
)

func TestMajority(t *testing.T) {
	for n := 1; n <= 1000; n++ {
		if m := quorum.Majority(n); 2*m <= n || 2*(m-1) > n {
			t.Errorf("Majority = %d for %d nodes, want the smallest number above half", m, n)
		}
	}
}

func TestDrift(t *testing.T) {
	for _, c := range []struct {
		ttl    time.Duration
		factor float64
		want   time.Duration
	}{
		{10 * time.Second, 0.01, 102 * time.Millisecond},
		{time.Second, 0.01, 12 * time.Millisecond},
		{time.Second, 0, 2 * time.Millisecond},
		{time.Second, 0.5, 502 * time.Millisecond},
		{0, 0.01, 2 * time.Millisecond},
		// The drift is rounded up: half a nanosecond counts as one.
		{1, 0.5, 2*time.Millisecond + 1},
		{3, 0.5, 2*time.Millisecond + 2},
		{101, 0.01, 2*time.Millisecond + 2},
	} {
		if got := quorum.Drift(c.ttl, c.factor); got != c.want {
			t.Errorf("Drift(%v, %v) = %v, want %v", c.ttl, c.factor, got, c.want)
		}
	}
}

// TestHeldOrNoQuorum shows the difference between Held and NoQuorum. A loss is NoQuorum
// only if too many votes are unknown: there would be no majority even if nobody had
// refused. Pending votes count as possible grants. So a loss that one refusal has decided
// is Held. In the table, each letter is the vote of one node, in order of arrival, and a dot is pending.
func TestHeldOrNoQuorum(t *testing.T) {
	for want, cases := range map[quorum.Outcome][]string{
		quorum.Held:     {"r", "r.", "rr.", "ru.", "ur.", "gur", "ggrr", "gguur", "ruu.."},
		quorum.NoQuorum: {"u", "u.", "uu.", "guu", "uu..", "gguuu", "uuu.."},
	} {
		for _, votes := range cases {
			round := quorum.NewRound(len(votes), t0, ttl, drift)
			arrived := strings.TrimRight(votes, ".")
			for i, letter := range arrived {
				step := round.Reply(i, answers[strings.IndexRune("gru", letter)], lastMoment)
				if step.Decided != (i == len(arrived)-1) || step.Decided && round.Outcome() != want {
					t.Errorf("%s: %v after reply %d, want %v after the last", votes, round.Outcome(), i, want)
				}
			}
		}
	}
}

// TestExcusedRefusals runs every sequence of votes of up to six nodes, with e for an excused refusal. The outcome
// must depend on the votes alone, and not on their order.
func TestExcusedRefusals(t *testing.T) {
	sequences := []string{""}
	for n := 1; n <= 6; n++ {
		var longer []string
		for _, votes := range sequences {
			longer = append(longer, votes+"g", votes+"r", votes+"u", votes+"e")
		}
		sequences = longer

		for _, votes := range sequences {
			round := quorum.NewRound(n, t0, ttl, drift)
			round.Certain = true
			for i, letter := range votes {
				if letter == 'e' {
					round.ReplyExcused(i, lastMoment)
					continue
				}
				round.Reply(i, answers[strings.IndexRune("gru", letter)], lastMoment)
			}
			refused := strings.Count(votes, "r")
			excused := strings.Count(votes, "e")
			want := quorum.NoQuorum
			if 2*strings.Count(votes, "g") > n {
				want = quorum.Won
			} else if 2*refused >= n || 2*(refused+excused) > n {
				want = quorum.Held
			}
			if round.Outcome() != want {
				t.Errorf("%s: %v, want %v", votes, round.Outcome(), want)
			}
		}
	}
}
