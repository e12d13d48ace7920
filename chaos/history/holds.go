package history

import (
	"cmp"
	"slices"
)

// Held are the holds that somebody believed in, in the order in which they began.
func Held(records []Record) (holds []Record) {
	for _, r := range records {
		if from, to := r.Believed(); r.Kind == Hold && from < to {
			holds = append(holds, r)
		}
	}
	slices.SortStableFunc(holds, func(a, b Record) int { return cmp.Compare(a.Return, b.Return) })
	return holds
}

// Excludes are the modes in which nobody may have a name while somebody has it in this
// one. For permits there are none: they are counted.
var Excludes = map[Mode][]Mode{Exclusive: {Shared, Exclusive}, Shared: {Exclusive}}

// Overlaps has a pair for each hold that began while another excluded it: that other,
// and the hold. Intervals are half open, so one may begin at the moment another ends.
func Overlaps(records []Record) (pairs [][2]Record) {
	type lane struct {
		name string
		mode Mode
	}
	longest := map[lane]Record{} // of those that have begun, the one that ends last
	for _, h := range Held(records) {
		from, to := h.Believed()
		for _, mode := range Excludes[h.Mode] {
			other := longest[lane{h.Name, mode}]
			if _, until := other.Believed(); from < until {
				pairs = append(pairs, [2]Record{other, h})
				break
			}
		}
		if _, until := longest[lane{h.Name, h.Mode}].Believed(); to > until {
			longest[lane{h.Name, h.Mode}] = h
		}
	}
	return pairs
}
