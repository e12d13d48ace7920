package workload

import (
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Rarities says for each feature of a plan in one of how many calls a client uses it.
type Rarities map[fault.Feature]int

// uses draws whether the next call has a feature. It rolls no dice for one that the plan lacks, so that
// plans without features keep their histories.
func (c *Client) uses(f fault.Feature) bool {
	rarity, isInPlan := c.Features[f]
	return isInPlan && c.oneIn(rarity)
}

// mixKind turns some calls for a plain lock into calls for a permit, a shared lock or a set.
func (c *Client) mixKind(w *want) {
	isPlain := w.Mode == history.Exclusive && len(w.With) == 0
	if !isPlain || w.kind == Audit || strings.HasSuffix(w.name, heldForLong) {
		return
	}
	switch {
	case c.uses(fault.PermitsFeature):
		c.makePermit(w)
	case c.uses(fault.SharedFeature):
		w.kind = Share
		w.Mode = fault.Pick(c.Dice, history.Exclusive, history.Shared, history.Shared)
	case len(c.Names) > 1 && c.uses(fault.SetsFeature):
		others := slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool { return name == w.name })
		w.kind = Set
		w.With = []string{fault.Pick(c.Dice, others...)}
	default:
		return
	}
	w.modify = w.modify && w.kind == Share && w.Mode == history.Exclusive
	w.Way = Plain
}

// mixOptions draws the options of a call.
func (c *Client) mixOptions(w *want) {
	w.Try = w.Try || c.uses(fault.TryFeature)
	w.Fair = w.Fair || c.uses(fault.FairFeature)
	w.extends = c.uses(fault.ExtendFeature)
	renews := w.Lease == 0 && w.MaxHold == 0
	switch {
	case renews && w.TTL == 0 && c.uses(fault.LeaseFeature):
		w.Lease = c.Dice.Between(c.TTL/2, c.TTL)
	case renews && c.uses(fault.MaxHoldFeature):
		w.MaxHold = c.TTL/10 + c.Dice.Upto(2*w.hold)
	}
	if c.uses(fault.MinHoldFeature) {
		w.MinHold = c.drawMinHoldLength()
	}
}

// mixWay draws how a lock is taken and let go of, and for how long its call waits.
func (c *Client) mixWay(w *want) {
	isLock := w.Mode != history.Permit && len(w.With) == 0
	mayChange := isLock && w.Way == Plain && len(c.Features) > 0
	switch {
	case mayChange && c.uses(fault.DetachFeature):
		w.Way = Moved
	case mayChange && c.uses(fault.DoFeature):
		w.Way = Do
	case mayChange && w.Mode == history.Exclusive && c.uses(fault.ReentrantFeature):
		w.Way = fault.Pick(c.Dice, Nested, Called)
	}
	if mayChange {
		w.Pause = c.Dice.Between(c.TTL/2000, c.TTL/50)
	}
	// The other ways go on with the context of the call after they have the lock.
	if w.Try || w.Way != Plain && w.Way != Do || !c.uses(fault.DeadlineFeature) {
		return
	}
	limit := c.Dice.Between(c.TTL/2000, fault.Pick(c.Dice, c.TTL/100, c.TTL/8))
	if c.oneIn(3) {
		w.Wait = limit
	} else {
		w.Patience = limit
	}
}

// features returns the names of the features that a call uses.
func (how How) features() (names []string) {
	used := map[fault.Feature]bool{
		fault.SharedFeature:    how.Mode == history.Shared,
		fault.PermitsFeature:   how.Mode == history.Permit,
		fault.SetsFeature:      len(how.With) > 0,
		fault.TryFeature:       how.Try,
		fault.FairFeature:      how.Fair,
		fault.DeadlineFeature:  how.Wait > 0 || how.Patience > 0,
		fault.LeaseFeature:     how.Lease > 0,
		fault.MaxHoldFeature:   how.MaxHold > 0,
		fault.MinHoldFeature:   how.MinHold > 0,
		fault.ExtendFeature:    how.extends,
		fault.DetachFeature:    how.Way == Moved,
		fault.DoFeature:        how.Way == Do,
		fault.ReentrantFeature: how.Way == Nested || how.Way == Called,
	}
	for _, f := range fault.Features() {
		if used[f] {
			names = append(names, string(f))
		}
	}
	return names
}
