package check

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// generateHolds returns a short random history of one lock, which is about as likely to be valid as invalid.
func generateHolds(r *rand.Rand, modes []history.Mode) (holds []history.Record) {
	at := func(from, spread int) time.Duration { return time.Duration(from + r.IntN(spread)) }
	now := 0
	for client := range 2 + r.IntN(4) {
		h := history.Record{Kind: history.Hold, Client: client, Name: "x", Mode: modes[r.IntN(len(modes))], Permits: 2}
		h.Call = at(max(0, now-3), 4)
		h.How = []string{history.Released, history.Lost, history.Crashed}[r.IntN(3)]
		h.Return = max(h.Call, at(now, 3))
		h.End, h.Until = h.Return+at(1, 4), h.Return+at(0, 6)
		h.Token = uint64(now+1+r.IntN(4)) / 2
		holds = append(holds, h)
		now += r.IntN(6)
	}
	r.Shuffle(len(holds), func(i, j int) { holds[i], holds[j] = holds[j], holds[i] })
	return holds
}

// bruteForceCheck is an oracle for the checkers that compares every pair of holds. It returns the number of double
// grants and whether the tokens are in order.
func bruteForceCheck(holds []history.Record, leases bool) (doubleGrants int, ordered bool) {
	ordered = true
	for i, a := range holds {
		ordered = ordered && a.Token > 0
		from, to := a.Believed()
		inside, clash := 1, false
		for j, b := range holds {
			since, until := b.Believed()
			held, exclude := from < to && since < until, a.Mode == history.Exclusive || b.Mode == history.Exclusive
			if held && (since < from || since == from && j < i) && from < until {
				// Hold a began during hold b.
				inside, clash = inside+1, clash || exclude
			}
			switch {
			case a.Mode == history.Permit && a.Return < b.Call, exclude && (a.Return < b.Call || leases && held && to <= since):
				ordered = ordered && a.Token < b.Token
			case exclude && i != j:
				ordered = ordered && a.Token != b.Token
			}
		}
		countIf(&doubleGrants, clash || a.Mode == history.Permit && inside > a.Permits)
	}
	return doubleGrants, ordered
}

// The checkers agree with the oracle, both on a whole history and when they get one hold at a time.
func TestCheckersAgreeWithBruteForce(t *testing.T) {
	r := rand.New(rand.NewPCG(6, 6))
	for _, modes := range [][]history.Mode{{history.Exclusive}, {history.Exclusive, history.Shared, history.Shared}, {history.Permit}} {
		seen := map[[2]bool]int{} // The key is {no double grant, tokens in order}.
		for n := range 5000 {
			whole := run{Header: history.Header{Leases: n%4 > 0, Tokens: true}, records: generateHolds(r, modes)}
			doubleGrants, ordered := bruteForceCheck(whole.records, whole.Leases)
			seen[[2]bool{doubleGrants == 0, ordered}]++
			overlap, tokens := NewOverlap(whole.Header), NewTokens(whole.Header)
			for _, h := range whole.records {
				overlap.Add(h)
				tokens.Add(h)
			}
			for _, o := range []Result{whole.checkOverlap(), overlap.Result()} {
				if o.Counts[DoubleGrant]+o.Counts[TooMany] != doubleGrants || (o.Verdict == True) != (doubleGrants == 0) || len(o.Findings) < doubleGrants {
					t.Fatalf("%+v: %d double grants, the checker says %+v", whole.records, doubleGrants, o)
				}
			}
			if m := whole.checkLinearizable(); (m.Counts[NoOrder] > 0) != (whole.Leases && doubleGrants > 0) || whole.Leases && ordered && m.Claim != C1 {
				t.Fatalf("%+v: %d double grants, tokens in order %v, the model says %+v", whole.records, doubleGrants, ordered, m)
			}
			for _, k := range []Result{whole.checkTokens(), tokens.Result()} {
				if (k.Verdict == True) != ordered || k.Checked != len(whole.records) {
					t.Fatalf("%+v: tokens in order %v, the checker says %+v", whole.records, ordered, k)
				}
			}
		}
		if min(seen[[2]bool{true, true}], seen[[2]bool{true, false}], seen[[2]bool{false, true}], seen[[2]bool{false, false}]) < 30 {
			t.Errorf("modes %q: want at least 30 histories for each combination of outcomes, got %v", modes, seen)
		}
	}
}

// A live checker keeps a bounded number of holds however long the run is, and still counts every hold.
func TestLiveCheckerKeepsOnlyRecentHolds(t *testing.T) {
	o := NewOverlap(history.Header{Leases: true})
	for at := range time.Duration(maxRecentHolds + 10) {
		o.Add(history.Record{Kind: history.Hold, Name: "x", Return: at, End: at + 1, How: history.Released, Token: uint64(at)})
	}
	// This hold is recorded long after it ended. It overlaps the seven oldest holds that the checker still has.
	o.Add(history.Record{Kind: history.Hold, Name: "x", Return: 10, End: 17, How: history.Released, Token: 10})
	if got := findingCounts(t, o.Result()); got != "double grant x7" || len(o.holds["x"]) != maxRecentHolds {
		t.Errorf("found %q with %d holds kept, want 7 double grants and %d holds", got, len(o.holds["x"]), maxRecentHolds)
	}
}
