package fault

import "slices"

// Feature is something of the library that calls may use, whatever the Work of their plan is.
type Feature string

// The features that change what a call takes.
const (
	SharedFeature  Feature = "shared"  // shared locks, and Downgrade
	PermitsFeature Feature = "permits" // permits of semaphores
	SetsFeature    Feature = "sets"    // two names at once
)

// The features that change how a call waits.
const (
	TryFeature      Feature = "try"      // calls that do not wait
	FairFeature     Feature = "fair"     // the option Fair
	DeadlineFeature Feature = "deadline" // calls that soon give up, by their context or by the option Wait
)

// The features that change how a lock is held.
const (
	LeaseFeature     Feature = "lease"     // the option Lease
	MaxHoldFeature   Feature = "maxhold"   // the option MaxHold
	MinHoldFeature   Feature = "minhold"   // the option MinHold
	ExtendFeature    Feature = "extend"    // Extend and ExtendFor
	DetachFeature    Feature = "detach"    // Detach, and Resume by another Locker where there is one
	DoFeature        Feature = "do"        // Do and TryDo
	ReentrantFeature Feature = "reentrant" // the option Reentrant
)

// Features returns all features.
func Features() []Feature {
	return []Feature{
		SharedFeature, PermitsFeature, SetsFeature, TryFeature, FairFeature, DeadlineFeature,
		LeaseFeature, MaxHoldFeature, MinHoldFeature, ExtendFeature, DetachFeature, DoFeature, ReentrantFeature,
	}
}

// featuresOfWork has the features that a work uses by itself, as far as the bounds of a plan depend on them.
var featuresOfWork = map[string]Feature{"permits": PermitsFeature, "any": DetachFeature, MinHoldWork: MinHoldFeature}

// MayUse reports whether a plan names a feature, or has a work that uses it. Of works it knows only which take permits,
// detach locks or have a MinHold.
func (p Plan) MayUse(f Feature) bool {
	return featuresOfWork[p.Work] == f || slices.Contains(p.Features, f)
}
