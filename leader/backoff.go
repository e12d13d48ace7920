package leader

import (
	"math/rand/v2"
	"time"
)

const (
	// maxShortTerm limits what counts as a short term. Longer terms cause only a few elections a second, and may be those
	// of a healthy leader that resigns after each batch of work.
	maxShortTerm = 250 * time.Millisecond

	// firstBackoff is the longest pause after the second short term in a row. The first is not followed by a pause,
	// because a single resignation is no sign of an outage.
	firstBackoff = time.Second

	// maxBackoff limits how long an election can stay without a leader after an outage has ended.
	maxBackoff = 10 * time.Second

	// forgetShortTermsAfter ends a series of short terms while another candidate leads. Otherwise the first short term
	// of the next outage would be followed by the longest pause of the previous one.
	forgetShortTermsAfter = time.Minute
)

// backoff decides how long one candidate pauses between a term and its next campaign. Without the pause, a failure that
// makes every leader resign, such as a database outage, would cause hundreds of elections a second.
//
// It measures the length of the candidate's own terms and not their frequency, which falls as candidates are added.
type backoff struct {
	// minLongTerm is the length from which a term is not short.
	minLongTerm time.Duration

	// nextLimit is the longest pause that will follow the next short term.
	nextLimit time.Duration

	// lastTermEnd is when the previous term ended.
	lastTermEnd time.Time
}

// pauseAfterTerm records a term that has just ended, and returns the pause before the next campaign. A lost term causes
// no pause, because the candidate has not failed at its work and may be the only one.
func (b *backoff) pauseAfterTerm(start time.Time, resigned bool) time.Duration {
	if start.Sub(b.lastTermEnd) >= forgetShortTermsAfter {
		b.nextLimit = 0
	}
	b.lastTermEnd = time.Now()
	if b.lastTermEnd.Sub(start) >= b.minLongTerm {
		b.nextLimit = 0
		return 0
	}
	if !resigned {
		return 0
	}
	limit := b.nextLimit
	b.nextLimit = min(max(2*limit, firstBackoff), maxBackoff)
	// The jitter spreads the candidates out, so that one of them soon notices the end of the outage.
	return limit - rand.N(limit/2+1)
}
