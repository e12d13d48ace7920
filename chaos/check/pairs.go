package check

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// Pair is a combination of a feature with another feature or with a kind of fault. Most bugs arise from such
// interactions.
type Pair struct{ Feature, Other string }

func (p Pair) String() string { return p.Feature + " with " + p.Other }

// MayMeetIn reports whether plan includes both elements of the pair. Whether they actually overlap in time can be
// determined only from the history.
func (p Pair) MayMeetIn(plan fault.Plan) bool {
	return planHas(plan, p.Feature) && planHas(plan, p.Other)
}

// planHas reports whether a plan has a feature or a kind of fault.
func planHas(plan fault.Plan, part string) bool {
	switch part {
	case longLockFeature:
		return plan.LongTTL > 0
	case hourLeaseFeature:
		return plan.Leases
	case namespaceFeature:
		return plan.Namespace != ""
	case maintenanceFeature:
		return plan.ClaimsRoutine()
	}
	return plan.MayUse(fault.Feature(part)) || fault.Has(plan, fault.Kind(part))
}

// These settings of a plan also count as features of its calls.
const (
	longLockFeature    = "longttl"
	hourLeaseFeature   = "leases"
	namespaceFeature   = "namespace"
	maintenanceFeature = "routine"
)

// Pairs returns the pairs that a history exercises. A pair of features is exercised if both are in use at the same
// time. A feature/fault pair is exercised if the feature is in use while the fault is active.
func Pairs(h history.Header, records []history.Record) (met []Pair) {
	plan, err := fault.ParsePlayedPlan(h.Plan)
	if err != nil {
		return nil
	}
	r := run{Header: h, plan: plan, records: records}
	inUse := r.featuresInUse()
	inForce := make(map[fault.Kind][]interval)
	for rec, f := range r.faults {
		// The extra nanosecond keeps the interval of an instant fault from being empty.
		inForce[f.Kind] = append(inForce[f.Kind], interval{rec.Call, rec.Return + 1})
	}
	features := slices.Sorted(maps.Keys(inUse))
	for i, feature := range features {
		meets := func(s interval) bool { return touches(inUse[feature], s) }
		for _, other := range features[i+1:] {
			if slices.ContainsFunc(inUse[other], meets) {
				met = append(met, Pair{feature, other})
			}
		}
		for _, kind := range slices.Sorted(maps.Keys(inForce)) {
			if slices.ContainsFunc(inForce[kind], meets) {
				met = append(met, Pair{feature, string(kind)})
			}
		}
	}
	return met
}

// featuresInUse returns for each feature the times at which some call or hold has it.
func (r run) featuresInUse() map[string][]interval {
	inUse := make(map[string][]interval)
	for _, c := range r.recordsOf(history.Hold, history.Try) {
		for _, feature := range slices.Concat(c.Features, r.featuresFromPlan(c.Name)) {
			if s, isUsed := timeOfUse(c, fault.Feature(feature)); isUsed {
				inUse[feature] = append(inUse[feature], s)
			}
		}
	}
	for feature, times := range inUse {
		inUse[feature] = covered(times, 1)
	}
	return inUse
}

// featuresOfHolders have no effect before a lock is granted.
var featuresOfHolders = []fault.Feature{
	fault.MaxHoldFeature, fault.MinHoldFeature, fault.ExtendFeature, fault.DetachFeature, fault.ReentrantFeature,
	fault.ForceUnlockFeature,
}

// timeOfUse returns when a call or hold uses one of its features. A call without a grant never uses featuresOfHolders.
func timeOfUse(c history.Record, feature fault.Feature) (s interval, isUsed bool) {
	end := max(c.Return, c.End, c.Freed)
	if !slices.Contains(featuresOfHolders, feature) {
		return interval{c.Call, end}, true
	}
	return interval{cmp.Or(c.Granted, c.Return), end}, c.Kind == history.Hold || c.Granted > 0
}

// featuresFromPlan returns the features that the plan gives to each call for a name.
func (r run) featuresFromPlan(name string) (features []string) {
	if workload.IsLongLock(name) {
		features = append(features, longLockFeature)
	}
	if workload.IsLongLock(name) && r.plan.Leases {
		features = append(features, hourLeaseFeature)
	}
	if r.plan.Namespace != "" {
		features = append(features, namespaceFeature)
	}
	if r.plan.ClaimsRoutine() {
		features = append(features, maintenanceFeature)
	}
	return features
}

// PossiblePairs returns all pairs that plans on a simulated tier can exercise. kinds lists the faults that the tier can
// inject, and routineKinds is the subset that is considered routine maintenance.
func PossiblePairs(tier string, kinds, routineKinds []fault.Kind) (all []Pair) {
	features := []string{longLockFeature, hourLeaseFeature, maintenanceFeature}
	if tier == "stack" {
		features = append(features, namespaceFeature)
	}
	for _, f := range fault.Features() {
		features = append(features, string(f))
	}
	slices.Sort(features)
	for i, feature := range features {
		for _, other := range features[i+1:] {
			all = append(all, Pair{feature, other})
		}
		for _, kind := range kinds {
			if feature != maintenanceFeature || slices.Contains(routineKinds, kind) {
				all = append(all, Pair{feature, string(kind)})
			}
		}
	}
	return all
}
