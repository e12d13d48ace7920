package check

import (
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
)

// Overlap and Tokens are the checkers of these names for who cannot wait for the end of a
// run, which may have none. They are not safe for use by several goroutines at once.
type (
	Overlap struct{ live }
	Tokens  struct{ live }
)

// NewOverlap is for holds of a history with this header.
func NewOverlap(h history.Header) *Overlap { return &Overlap{newLive(h, run.overlap)} }

// NewTokens is for holds of a history with this header.
func NewTokens(h history.Header) *Tokens { return &Tokens{newLive(h, run.tokens)} }

// A new hold is compared with the recent ones of its name. Of a lock that is badly broken
// nearly all have to do with it, and the nearest are enough.
const recent, nearest = 8192, 256

type live struct {
	judge func([]history.Record) Result
	holds map[string][]history.Record
	all   Result
}

func newLive(h history.Header, checker func(run) Result) live {
	judge := func(holds []history.Record) Result { return checker(run{Header: h, records: holds}) }
	l := live{judge, make(map[string][]history.Record), judge(nil)}
	l.all.Counts = make(map[Kind]int)
	return l
}

// Add takes a hold that has ended. What is found with it, and not without, is new.
func (l *live) Add(r history.Record) {
	holds := l.holds[r.Name]
	l.holds[r.Name] = append(holds[max(0, len(holds)+1-recent):], r)
	var near []history.Record // not those wholly before it with smaller tokens, or after it with larger ones
	for i := len(holds) - 1; i >= 0 && len(near) < nearest; i-- {
		if h := &holds[i]; (h.End > r.Return || h.Token >= r.Token) && (h.Return < r.End || h.Token <= r.Token) {
			near = append(near, holds[i])
		}
	}
	slices.Reverse(near)
	before, now := l.judge(near), l.judge(append(near, r))
	for _, f := range now.Findings {
		known := slices.ContainsFunc(before.Findings, func(old Finding) bool { return old.Text == f.Text })
		if !known && l.all.Counts[f.Kind] < perKind {
			l.all.Findings = append(l.all.Findings, f)
		}
	}
	for kind, n := range now.Counts {
		l.all.Counts[kind] += max(0, n-before.Counts[kind])
	}
	l.all.Checked += now.Checked - before.Checked
	l.all.Verdict = l.all.Verdict.And(now.Verdict)
}

// Result is what was seen until now. It holds until the next Add.
func (l *live) Result() Result { return l.all }
