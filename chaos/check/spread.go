package check

import (
	"encoding/json"
	"math/bits"
	"time"
)

// Spread is how durations are spread: counts per bucket, each at most 1/32 of
// its durations wide, so that it needs the same memory for any number of them
// and two can be added.
type Spread struct {
	N       int
	Max     time.Duration
	buckets [64 * fine]int32
}

const fine = 32 // buckets per power of two

// bucket of a duration: below fine one each, then fine per power of two.
func bucket(d time.Duration) int {
	v := uint64(max(d, 0))
	if v < fine {
		return int(v)
	}
	shift := bits.Len64(v) - bits.Len64(fine)
	return shift*fine + int(v>>shift)
}

// top is the largest duration in a bucket.
func top(b int) time.Duration {
	if b < 2*fine {
		return time.Duration(b)
	}
	shift := b/fine - 1
	return time.Duration(uint64(b-shift*fine+1)<<shift - 1)
}

// Take adds one duration.
func (s *Spread) Take(d time.Duration) {
	s.N++
	s.Max = max(s.Max, d)
	s.buckets[bucket(d)]++
}

// Add adds those of another.
func (s *Spread) Add(o *Spread) {
	s.N += o.N
	s.Max = max(s.Max, o.Max)
	for i, n := range o.buckets {
		s.buckets[i] += n
	}
}

// Quantile is the duration that the part q of all does not exceed, too large by
// 3 % at most; 0 without any.
func (s *Spread) Quantile(q float64) time.Duration {
	rank, seen := int(q*float64(s.N)+0.999999), 0
	for b, n := range s.buckets {
		if seen += int(n); n > 0 && seen >= max(rank, 1) {
			return min(top(b), s.Max)
		}
	}
	return 0
}

// spreadJSON has the buckets that are not empty.
type spreadJSON struct {
	Max     time.Duration `json:"max"`
	Buckets map[int]int32 `json:"buckets"`
}

// MarshalJSON keeps all of a spread, so that one process can add up what others
// have measured.
func (s Spread) MarshalJSON() ([]byte, error) {
	j := spreadJSON{Max: s.Max, Buckets: make(map[int]int32)}
	for b, n := range s.buckets {
		if n > 0 {
			j.Buckets[b] = n
		}
	}
	return json.Marshal(j)
}

// UnmarshalJSON reads what MarshalJSON wrote.
func (s *Spread) UnmarshalJSON(text []byte) error {
	var j spreadJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return err
	}
	*s = Spread{Max: j.Max}
	for b, n := range j.Buckets {
		if b >= 0 && b < len(s.buckets) {
			s.buckets[b], s.N = n, s.N+int(n)
		}
	}
	return nil
}
