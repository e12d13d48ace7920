package check

import (
	"cmp"
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
)

// checkTokens checks fencing (C2) for each lock. No two acquisitions have the same token, and a call that began after
// another call had returned gets a larger token. If mutual exclusion (C1) is guaranteed too, the later of two holds has
// the larger token even if their calls overlapped.
//
// Shared holds are not ordered among one another, and may have the same token. Two permits are ordered only if their
// calls do not overlap, because their tokens come from one counter but the callers do not wait for each other.
func (r run) checkTokens() Result {
	var found findings
	locks := slices.DeleteFunc(r.recordsOf(history.Hold, history.Recover), func(l history.Record) bool {
		return l.Kind == history.Recover && l.Outcome != history.OK || l.Token == 0 && !r.Tokens
	})
	for _, ofName := range byName(locks) {
		slices.SortFunc(ofName, func(a, b history.Record) int {
			return cmp.Or(cmp.Compare(b.Token, a.Token), cmp.Compare(a.Return, b.Return))
		})
		above := map[history.Mode]largerTokens{}
		for i := range ofName {
			l := &ofName[i]
			held := r.Leases && l.Kind == history.Hold && l.Return < history.End(*l) && l.Mode != history.Permit
			checkToken(l, held, above, &found)
			above[l.Mode] = above[l.Mode].with(l, held)
		}
	}
	return found.toResult(Result{Name: "tokens", Claim: C2, Waived: !r.Tokens, Checked: len(locks)})
}

// comparedModes lists, for the mode of a lock, the modes of the locks with which its token is compared.
var comparedModes = map[history.Mode][]history.Mode{
	history.Exclusive: {history.Shared, history.Exclusive}, history.Shared: {history.Exclusive}, history.Permit: {history.Permit},
}

// largerTokens summarises the locks of one mode that a sweep from the largest token downwards has passed. It keeps the
// lock with the smallest token, the lock that was granted first, and the held lock that ended first.
type largerTokens struct{ smallest, gotFirst, endedFirst *history.Record }

func (s largerTokens) with(l *history.Record, held bool) largerTokens {
	s.smallest = l
	if s.gotFirst == nil || l.Return < s.gotFirst.Return {
		s.gotFirst = l
	}
	if held && (s.endedFirst == nil || history.End(*l) < history.End(*s.endedFirst)) {
		s.endedFirst = l
	}
	return s
}

// checkToken adds at most one finding about the token of a lock.
func checkToken(l *history.Record, held bool, above map[history.Mode]largerTokens, found *findings) {
	if l.Token == 0 {
		found.add(TokenMissing, recordList(*l), "%s: %s acquired the lock at %v without a fencing token", l.Name, clientLabel(*l), l.Return)
		return
	}
	// before is an earlier lock whose token is no smaller than that of l.
	var before *history.Record
	for _, mode := range comparedModes[l.Mode] {
		switch s := above[mode]; {
		case s.smallest == nil:
		case s.smallest.Token == l.Token && mode != history.Permit:
			found.add(TokenRepeated, recordList(*s.smallest, *l), "%s: %s received token %d at %v, and %s received the same token at %v",
				l.Name, clientLabel(*s.smallest), l.Token, s.smallest.Return, clientLabel(*l), l.Return)
			return
		case s.gotFirst.Return < l.Call:
			before = s.gotFirst
		case held && s.endedFirst != nil && history.End(*s.endedFirst) <= l.Return:
			before = s.endedFirst
		}
	}
	if before != nil {
		found.add(TokenBack, recordList(*before, *l),
			"%s: the fencing token did not increase: %s received token %d at %v, then %s (called at %v, acquired at %v) received token %d",
			l.Name, clientLabel(*before), before.Token, before.Return, clientLabel(*l), l.Call, l.Return, l.Token)
	}
}
