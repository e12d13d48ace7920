package workload

import (
	"slices"
	"strings"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

// Rarities controls how often clients use each feature of a plan. A value of n means once every n calls on average.
type Rarities map[fault.Feature]int

// uses decides at random whether the next call uses a feature. It consumes no random number for a feature that the plan
// lacks, so that plans without features keep their histories.
func (c *Client) uses(f fault.Feature) bool {
	rarity, isInPlan := c.Features[f]
	return isInPlan && c.oneIn(rarity)
}

// applyLockTypeFeatures replaces the exclusive lock of some rounds with a permit, a shared lock or a multi-lock.
func (c *Client) applyLockTypeFeatures(round *roundPlan) {
	isPlain := round.Mode == history.Exclusive && len(round.With) == 0
	if !isPlain || round.kind == Audit || strings.HasSuffix(round.name, renewedSuffix) {
		return
	}
	switch {
	case c.uses(fault.PermitsFeature):
		c.makePermit(round)
	case c.uses(fault.SharedFeature):
		round.kind = Share
		round.Mode = fault.Pick(c.Dice, history.Exclusive, history.Shared, history.Shared)
	case len(c.Names) > 1 && c.uses(fault.SetsFeature):
		c.makeMultiLock(round)
	case len(c.Names) > 1 && c.uses(fault.JoinedFeature):
		c.makeMultiLock(round)
		round.Joined = true
	default:
		return
	}
	round.modify = round.modify && round.kind == Share && round.Mode == history.Exclusive
	round.Way = Plain
}

// makeMultiLock adds a second lock name to a round.
func (c *Client) makeMultiLock(round *roundPlan) {
	others := slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool { return name == round.name })
	round.kind = Set
	round.With = []string{fault.Pick(c.Dice, others...)}
}

// applyOptionFeatures chooses the lock options of a round from the features of the plan.
func (c *Client) applyOptionFeatures(round *roundPlan) {
	round.Try = round.Try || c.uses(fault.TryFeature)
	round.Fair = round.Fair || c.uses(fault.FairFeature)
	round.Joined = round.Joined || len(round.With) > 0 && c.uses(fault.JoinedFeature)
	if round.Joined {
		round.Fair = false // The library rejects Fair for a joined multi-lock.
	}
	round.FailOnNoQuorum = !round.Try && c.uses(fault.FailOnNoQuorumFeature)
	round.extends = c.uses(fault.ExtendFeature)
	renews := round.Lease == 0 && round.MaxHold == 0
	switch {
	case renews && round.TTL == 0 && c.uses(fault.LeaseFeature):
		round.Lease = c.Dice.Between(c.TTL/2, c.TTL)
	case renews && c.uses(fault.MaxHoldFeature):
		round.MaxHold = c.TTL/10 + c.Dice.Upto(2*round.hold)
	}
	if c.uses(fault.MinHoldFeature) {
		round.MinHold = c.randomMinHold()
	}
}

// applyCallFeatures chooses the call sequence and the timeout of a round from the features of the plan.
func (c *Client) applyCallFeatures(round *roundPlan) {
	isLock := round.Mode != history.Permit && len(round.With) == 0
	mayChange := isLock && round.Way == Plain && len(c.Features) > 0
	// A forced unlock would end a MinHold early.
	mayForce := mayChange && round.Mode == history.Exclusive && round.MinHold == 0
	switch {
	case mayForce && c.uses(fault.ForceUnlockFeature):
		round.Way = Forced
	case mayChange && c.uses(fault.DetachFeature):
		round.Way = Moved
	case mayChange && c.uses(fault.DoFeature):
		round.Way = Do
	case mayChange && round.Mode == history.Exclusive && c.uses(fault.ReentrantFeature):
		round.Way = fault.Pick(c.Dice, Nested, Called)
	}
	if mayChange {
		round.Pause = c.Dice.Between(c.TTL/2000, c.TTL/50)
	}
	// The other call sequences get no short deadline, because they still use the call's context after the acquisition.
	allowsDeadline := round.Way == Plain || round.Way == Do || round.Way == Forced
	if round.Try || !allowsDeadline || !c.uses(fault.DeadlineFeature) {
		return
	}
	limit := c.Dice.Between(c.TTL/2000, fault.Pick(c.Dice, c.TTL/100, c.TTL/8))
	if c.oneIn(3) {
		round.Wait = limit
	} else {
		round.Patience = limit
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

		fault.JoinedFeature:         how.Joined,
		fault.FailOnNoQuorumFeature: how.FailOnNoQuorum,
		fault.ForceUnlockFeature:    how.Way == Forced,
	}
	for _, f := range fault.Features() {
		if used[f] {
			names = append(names, string(f))
		}
	}
	return names
}
