package nodeclock

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// steppedClock is a node's clock that runs at the true rate, but is set back by these steps, in order.
type steppedClock []stepBack

type stepBack struct{ at, by time.Duration }

func (c steppedClock) read(at time.Duration) uint64 {
	shown := at
	for _, step := range c {
		if step.at <= at {
			shown -= step.by
		}
	}
	return micros(shown)
}

// expiry returns the true time at which a key is gone. A step prolongs the key only while it lives.
func (c steppedClock) expiry(setAt, ttl time.Duration) time.Duration {
	end := setAt + ttl
	for _, step := range c {
		if setAt < step.at && step.at < end {
			end += step.by
		}
	}
	return end
}

func upTo(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(limit.Milliseconds())) * ms
}

// randomDelay is short, except that one in n may outlast a key.
func randomDelay(random *rand.Rand, n int) time.Duration {
	if random.IntN(n) == 0 {
		return upTo(random, 1500*ms)
	}
	return upTo(random, 5*ms)
}

// sampleAfterRandomPolls returns a waiter's Sample at the given time. Polls may overlap, and replies may be lost.
func sampleAfterRandomPolls(random *rand.Rand, e *Estimator, clock steppedClock, now time.Duration) (sample Sample) {
	type poll struct{ start, executedAt, repliedAt time.Duration }
	var answered []poll
	for start := time.Duration(0); start < now; start += ms {
		executedAt := start + randomDelay(random, 8)
		repliedAt := executedAt + randomDelay(random, 2)
		isLost := random.IntN(8) == 0
		if !isLost && repliedAt <= now {
			answered = append(answered, poll{start, executedAt, repliedAt})
		}
		// A step hides best if the next poll follows the reply immediately.
		if random.IntN(4) > 0 {
			start = repliedAt
		} else {
			start += upTo(random, time.Second)
		}
	}
	slices.SortFunc(answered, func(a, b poll) int { return cmp.Compare(a.repliedAt, b.repliedAt) })
	for _, p := range answered {
		// Package waiting ignores a reply that arrives after the reply to a later poll.
		if local(p.start).After(sample.PollStart) {
			sample = e.NextSample(local(p.repliedAt), sample, local(p.start), &protocol.Reply{Now: clock.read(p.executedAt)})
		}
	}
	return sample
}

// Each run hands a key off on a node whose clock is set back at random. The validity that the waiter computes must not
// end after the key really expires. The keys are permits, since a lock passes the same checks and one more.
func TestGrantNeverOutlivesItsKeyWhenClockStepsBack(t *testing.T) {
	const (
		runs = 20_000
		ttl  = time.Second
		// Package acquire replaces the value of a grant that is older.
		maxGrantAge = ttl / 4
	)
	random := rand.New(rand.NewPCG(1, 1))
	e := estimatorAfter()
	keptThanksToPolls := 0
	for run := range runs {
		createdAt := randomDelay(random, 2)
		handedAt := createdAt + randomDelay(random, 2)
		now := handedAt + ttl/2 + upTo(random, 3*ttl/2)
		var clock steppedClock
		for at := handedAt + upTo(random, 2*ttl) - ttl/2; at < now; at += upTo(random, ttl) {
			clock = append(clock, stepBack{at: at, by: upTo(random, 5*ttl/4)})
		}
		handoff := Handoff{NodeMicros: clock.read(handedAt), TTL: ttl, IsPermit: true, EntryCreated: local(createdAt)}
		sample := sampleAfterRandomPolls(random, e, clock, now)
		validFrom := e.ValidFrom(local(now), sample, handoff).Sub(local(0))
		if now-validFrom > maxGrantAge {
			continue
		}
		if expiry := clock.expiry(handedAt, ttl); validFrom+ttl > expiry {
			t.Fatalf("run %d: the grant is valid until %v, but its key expires at %v", run, validFrom+ttl, expiry)
		}
		if validFrom > createdAt {
			keptThanksToPolls++
		}
	}
	if keptThanksToPolls == 0 {
		t.Error("no poll has let a call keep its grant")
	}
}
