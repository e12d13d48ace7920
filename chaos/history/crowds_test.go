package history

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

// bruteForceCrowds is an oracle for Crowds that compares each hold with every earlier hold.
func bruteForceCrowds(holds []Record) (crowds []Crowd) {
	for i, h := range holds {
		crowd := Crowd{Hold: h, Holders: 1, Room: h.Permits}
		onlyPermits, conflicts := h.Mode == Permit, 0
		for _, other := range holds[:i] {
			if other.Name != h.Name || End(other) <= h.Return {
				continue
			}
			crowd.Holders++
			if other.Mode == Shared && h.Mode == Shared {
				continue
			}
			conflicts++
			onlyPermits = onlyPermits && other.Mode == Permit
			crowd.Room = max(crowd.Room, other.Permits)
			if End(other) > End(crowd.Other) {
				crowd.Other = other
			}
		}
		if !onlyPermits {
			crowd.Room = 1
		}
		if conflicts >= crowd.Room {
			crowds = append(crowds, crowd)
		}
	}
	return crowds
}

// On random histories, Crowds finds the same conflicting holds as a comparison of all pairs.
func TestCrowdsAgreeWithBruteForce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	modes := []Mode{Permit, Permit, Permit, Permit, Shared, Shared, Exclusive}
	for range 3000 {
		var records []Record
		for client := range 10 {
			h := Record{Kind: Hold, Client: client, How: Released, Name: "xy"[r.IntN(2):], Mode: modes[r.IntN(len(modes))]}
			h.Permits = 1 + r.IntN(4)
			h.Return = time.Duration(r.IntN(12))
			h.End = h.Return + time.Duration(r.IntN(8))
			records = append(records, h)
		}
		if got, want := Crowds(records), bruteForceCrowds(Held(records)); !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v\nfound %+v\nwant %+v", records, got, want)
		}
	}
}
