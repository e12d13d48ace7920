package check

import (
	"encoding/json"
	"math/bits"
	"time"
)

// Spread is a histogram of durations. Each bucket's width is at most 1/32 of the values that it contains. Bucket
// boundaries are fixed, so a Spread uses constant memory and can be merged with another.
type Spread struct {
	N       int
	Max     time.Duration
	buckets [64 * subBuckets]int32
}

// subBuckets is the number of buckets for each power of two.
const subBuckets = 32

// bucket returns the index of the bucket for d. Each duration below subBuckets nanoseconds has its own bucket.
func bucket(d time.Duration) int {
	v := uint64(max(d, 0))
	if v < subBuckets {
		return int(v)
	}
	shift := bits.Len64(v) - bits.Len64(subBuckets)
	return shift*subBuckets + int(v>>shift)
}

// bucketMax is the largest duration in a bucket.
func bucketMax(b int) time.Duration {
	if b < 2*subBuckets {
		return time.Duration(b)
	}
	shift := b/subBuckets - 1
	return time.Duration(uint64(b-shift*subBuckets+1)<<shift - 1)
}

// Take records a duration.
func (s *Spread) Take(d time.Duration) {
	s.N++
	s.Max = max(s.Max, d)
	s.buckets[bucket(d)]++
}

// Add merges o into s.
func (s *Spread) Add(o *Spread) {
	s.N += o.N
	s.Max = max(s.Max, o.Max)
	for i, n := range o.buckets {
		s.buckets[i] += n
	}
}

// Quantile returns the q-quantile of the durations, which it overestimates by about 3 % at most. It returns 0 for an
// empty Spread.
func (s *Spread) Quantile(q float64) time.Duration {
	rank, seen := int(q*float64(s.N)+0.999999), 0
	for b, n := range s.buckets {
		seen += int(n)
		if n > 0 && seen >= max(rank, 1) {
			return min(bucketMax(b), s.Max)
		}
	}
	return 0
}

// spreadJSON has the buckets that are not empty.
type spreadJSON struct {
	Max     time.Duration `json:"max"`
	Buckets map[int]int32 `json:"buckets"`
}

// MarshalJSON encodes the histogram losslessly, so that measurements from several processes can be merged.
func (s Spread) MarshalJSON() ([]byte, error) {
	j := spreadJSON{Max: s.Max, Buckets: make(map[int]int32)}
	for b, n := range s.buckets {
		if n > 0 {
			j.Buckets[b] = n
		}
	}
	return json.Marshal(j)
}

// UnmarshalJSON decodes a histogram encoded by MarshalJSON.
func (s *Spread) UnmarshalJSON(text []byte) error {
	var j spreadJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return err
	}
	*s = Spread{Max: j.Max}
	for b, n := range j.Buckets {
		if b >= 0 && b < len(s.buckets) {
			s.buckets[b] = n
			s.N += int(n)
		}
	}
	return nil
}
