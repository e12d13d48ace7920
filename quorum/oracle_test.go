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
	t0 = time.Unix(1_700_000_000, 0)
	// lastMoment is the latest time at which a round can be won.
	lastMoment = t0.Add(ttl - drift - time.Nanosecond)

	answers = []quorum.Vote{quorum.Granted, quorum.Refused, quorum.Unknown}
)

// TestEveryRound runs every vote in every order against the oracle of the chaos suite, and checks that every outcome
// occurs. It runs up to four nodes, and the suite itself runs five. For n nodes, rounds multiplies the two settings of
// Round.Certain, the vote sequences, the n+1 cases for expiry and the n+2 cases for abandoning the attempt.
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

// TestRandomRounds runs larger, random rounds against the oracle, and checks that the seed determines them.
func TestRandomRounds(t *testing.T) {
	r := core.Random(1, 50_000)
	if r.Wrong != nil || slices.Min(r.Outcomes[quorum.Won:]) == 0 ||
		r != core.Random(1, 50_000) || core.Random(2, 100) == core.Random(1, 100) {
		t.Errorf("%+v", r)
	}
}
