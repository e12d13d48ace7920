package check

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
)

// small returns a short random history of one name, which is about as likely to break the rules as to keep them.
func small(r *rand.Rand, modes []history.Mode) (holds []history.Record) {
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

// byDefinition applies the rules directly to every pair of holds, as an oracle for the checkers.
func byDefinition(holds []history.Record, leases bool) (doubles int, ordered bool) {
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
		countIf(&doubles, clash || a.Mode == history.Permit && inside > a.Permits)
	}
	return doubles, ordered
}

// The checkers agree with the oracle, both on a whole history and when they get one hold at a time.
func TestAgreeWithTheDefinition(t *testing.T) {
	r := rand.New(rand.NewPCG(6, 6))
	for _, modes := range [][]history.Mode{{history.Exclusive}, {history.Exclusive, history.Shared, history.Shared}, {history.Permit}} {
		seen := map[[2]bool]int{}
		for n := range 5000 {
			whole := run{Header: history.Header{Leases: n%4 > 0, Tokens: true}, records: small(r, modes)}
			doubles, ordered := byDefinition(whole.records, whole.Leases)
			seen[[2]bool{doubles == 0, ordered}]++
			overlap, tokens := NewOverlap(whole.Header), NewTokens(whole.Header)
			for _, h := range whole.records {
				overlap.Add(h)
				tokens.Add(h)
			}
			for _, o := range []Result{whole.overlap(), overlap.Result()} {
				if o.Counts[DoubleGrant]+o.Counts[TooMany] != doubles || (o.Verdict == True) != (doubles == 0) || len(o.Findings) < doubles {
					t.Fatalf("%+v: %d double grants, the checker says %+v", whole.records, doubles, o)
				}
			}
			if m := whole.model(); (m.Counts[NoOrder] > 0) != (whole.Leases && doubles > 0) || whole.Leases && ordered && m.Claim != C1 {
				t.Fatalf("%+v: %d double grants, tokens in order %v, the model says %+v", whole.records, doubles, ordered, m)
			}
			for _, k := range []Result{whole.tokens(), tokens.Result()} {
				if (k.Verdict == True) != ordered || k.Checked != len(whole.records) {
					t.Fatalf("%+v: tokens in order %v, the checker says %+v", whole.records, ordered, k)
				}
			}
		}
		if min(seen[[2]bool{true, true}], seen[[2]bool{true, false}], seen[[2]bool{false, true}], seen[[2]bool{false, false}]) < 30 {
			t.Errorf("%q: one-sided: %v", modes, seen)
		}
	}
}

// A live checker keeps a bounded number of holds however long the run is, and still counts every hold.
func TestLiveForgets(t *testing.T) {
	o := NewOverlap(history.Header{Leases: true})
	for at := range time.Duration(maxRecentHolds + 10) {
		o.Add(history.Record{Kind: history.Hold, Name: "x", Return: at, End: at + 1, How: history.Released, Token: uint64(at)})
	}
	// This hold is recorded long after it ended.
	o.Add(history.Record{Kind: history.Hold, Name: "x", Return: 10, End: 17, How: history.Released, Token: 10})
	if got := counted(t, o.Result()); got != "double grant x7" || len(o.holds["x"]) != maxRecentHolds {
		t.Errorf("%s, %d holds are kept", got, len(o.holds["x"]))
	}
}
