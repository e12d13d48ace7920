package check

import (
	"cmp"
	"slices"

	"github.com/quorumlock/redlock/chaos/history"
)

// tokens is a part of C2: of one name, no two locks have the same token, and a lock whose
// Lock was called after another's had returned has the larger one. Where C1 is claimed
// too, a lock that was believed in after another has the larger one even if the calls
// overlapped.
//
// Shared holds are not ordered among one another, and may have the same. Of permits only
// those are ordered whose calls do not overlap: tokens are drawn from one counter, but
// nobody waits for it.
func (r run) tokens() Result {
	var found findings
	locks := slices.DeleteFunc(r.of(history.Hold, history.Recover), func(l history.Record) bool {
		return l.Kind == history.Recover && l.Outcome != history.OK || l.Token == 0 && !r.Tokens
	})
	for _, ofName := range byName(locks) {
		slices.SortFunc(ofName, func(a, b history.Record) int {
			return cmp.Or(cmp.Compare(b.Token, a.Token), cmp.Compare(a.Return, b.Return))
		})
		above := map[history.Mode]larger{}
		for i := range ofName {
			l := &ofName[i]
			held := r.Leases && l.Kind == history.Hold && l.Return < history.End(*l) && l.Mode != history.Permit
			compare(l, held, above, &found)
			above[l.Mode] = above[l.Mode].with(l, held)
		}
	}
	return found.into(Result{Name: "tokens", Claim: C2, Waived: !r.Tokens, Checked: len(locks)})
}

// ordered are the modes of the locks with whose tokens that of a lock is compared.
var ordered = map[history.Mode][]history.Mode{
	history.Exclusive: {history.Shared, history.Exclusive}, history.Shared: {history.Exclusive}, history.Permit: {history.Permit},
}

// larger is what matters of the locks of one mode whose tokens are no smaller than that of
// the lock at hand: the one with the smallest, the one that was got first, and of those
// that were held the one that ended first.
type larger struct{ smallest, gotFirst, endedFirst *history.Record }

func (s larger) with(l *history.Record, held bool) larger {
	s.smallest = l
	if s.gotFirst == nil || l.Return < s.gotFirst.Return {
		s.gotFirst = l
	}
	if held && (s.endedFirst == nil || history.End(*l) < history.End(*s.endedFirst)) {
		s.endedFirst = l
	}
	return s
}

// compare finds at most one thing that is wrong with the token of a lock.
func compare(l *history.Record, held bool, above map[history.Mode]larger, found *findings) {
	if l.Token == 0 {
		found.add(TokenMissing, about(*l), "%s: %s got the lock at %v without a token", l.Name, who(*l), l.Return)
		return
	}
	var before *history.Record // with a token that is no smaller
	for _, mode := range ordered[l.Mode] {
		switch s := above[mode]; {
		case s.smallest == nil:
		case s.smallest.Token == l.Token && mode != history.Permit:
			found.add(TokenRepeated, about(*s.smallest, *l), "%s: %s got token %d at %v, and %s the same at %v",
				l.Name, who(*s.smallest), l.Token, s.smallest.Return, who(*l), l.Return)
			return
		case s.gotFirst.Return < l.Call:
			before = s.gotFirst
		case held && s.endedFirst != nil && history.End(*s.endedFirst) <= l.Return:
			before = s.endedFirst
		}
	}
	if before != nil {
		found.add(TokenBack, about(*before, *l),
			"%s: %s got token %d at %v, and %s after that (called at %v, got it at %v) %d, which is no larger",
			l.Name, who(*before), before.Token, before.Return, who(*l), l.Call, l.Return, l.Token)
	}
}
