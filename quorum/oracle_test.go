package quorum_test

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/core"
	"github.com/quorumlock/redlock/quorum"
)

const (
	ttl   = 10 * time.Second
	drift = 102 * time.Millisecond
)

var (
	t0         = time.Unix(1_700_000_000, 0)
	lastMoment = t0.Add(ttl - drift - time.Nanosecond) // at which a round can be won

	answers = []quorum.Vote{quorum.Granted, quorum.Refused, quorum.Unknown}
)

// Every vote in every order is played against the oracle of the chaos suite, and the rounds
// come to all that they can. (The suite itself plays five nodes.)
func TestEveryRound(t *testing.T) {
	rounds := 0
	for n, orders := 1, 1; n <= 4; n++ {
		orders *= 3 * n
		rounds += 2 * orders * (n + 1) * (n + 2)
	}
	r := core.Exhaust(4)
	if r.Wrong != nil || r.Rounds != rounds || slices.Min(r.Outcomes[quorum.Won:]) < rounds/200 || r.Again < rounds/10 {
		t.Errorf("%+v, want %d rounds", r, rounds)
	}
}

// So are larger rounds, by lot. The same seed gives the same, another gives another.
func TestRandomRounds(t *testing.T) {
	r := core.Random(1, 50_000)
	if r.Wrong != nil || slices.Min(r.Outcomes[quorum.Won:]) == 0 || r != core.Random(1, 50_000) || core.Random(2, 100) == core.Random(1, 100) {
		t.Errorf("%+v", r)
	}
}
