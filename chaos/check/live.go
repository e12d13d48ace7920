package check

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
)

// Overlap and Tokens are incremental versions of the "overlap" and "tokens" checkers. They process one hold at a time,
// so results are available while a run is in progress. They are not safe for concurrent use.
type (
	Overlap struct{ live }
	Tokens  struct{ live }
)

// NewOverlap returns an overlap checker for a history with the given header.
func NewOverlap(h history.Header) *Overlap { return &Overlap{newLive(h, run.checkOverlap)} }

// NewTokens returns a token checker for a history with the given header.
func NewTokens(h history.Header) *Tokens { return &Tokens{newLive(h, run.checkTokens)} }

// A live checker keeps the last maxRecentHolds holds of each name, and compares a new hold with at most
// maxComparedHolds of them. If a lock is badly broken, nearly all holds conflict, and the latest suffice to show that.
const maxRecentHolds, maxComparedHolds = 8192, 256

// live makes a checker of whole histories incremental. For each new hold it checks the recent holds that may conflict
// with it twice, with and without the new hold, and adds the difference to the result.
type live struct {
	check  func([]history.Record) Result
	holds  map[string][]history.Record
	result Result
}

func newLive(h history.Header, checker func(run) Result) live {
	check := func(holds []history.Record) Result { return checker(run{Header: h, records: holds}) }
	l := live{check, make(map[string][]history.Record), check(nil)}
	l.result.Counts = make(map[Kind]int)
	return l
}

// Add checks a completed hold and records any new findings.
func (l *live) Add(r history.Record) {
	holds := l.holds[r.Name]
	l.holds[r.Name] = append(holds[max(0, len(holds)+1-maxRecentHolds):], r)
	// near omits the holds that cannot conflict with r: earlier holds with smaller tokens, and later holds with larger
	// tokens.
	var near []history.Record
	for i := len(holds) - 1; i >= 0 && len(near) < maxComparedHolds; i-- {
		if h := &holds[i]; (h.End > r.Return || h.Token >= r.Token) && (h.Return < r.End || h.Token <= r.Token) {
			near = append(near, holds[i])
		}
	}
	slices.Reverse(near)
	before, now := l.check(near), l.check(append(near, r))
	for _, f := range now.Findings {
		known := slices.ContainsFunc(before.Findings, func(old Finding) bool { return old.Text == f.Text })
		if !known && l.result.Counts[f.Kind] < findingsPerKind {
			l.result.Findings = append(l.result.Findings, f)
		}
	}
	for kind, n := range now.Counts {
		l.result.Counts[kind] += max(0, n-before.Counts[kind])
	}
	l.result.Checked += now.Checked - before.Checked
	l.result.Verdict = l.result.Verdict.And(now.Verdict)
}

// Result returns the current result, which is valid until the next call to Add.
func (l *live) Result() Result { return l.result }
