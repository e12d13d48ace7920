package fault

import "slices"

// Feature is a feature of the library that calls may use, independently of the Work of their plan.
type Feature string

// These features change what a call acquires.
const (
	// SharedFeature uses shared locks and Downgrade.
	SharedFeature Feature = "shared"
	// PermitsFeature uses permits of semaphores.
	PermitsFeature Feature = "permits"
	// SetsFeature acquires two names at once.
	SetsFeature Feature = "sets"
	// JoinedFeature acquires a set through two Lockers that have the same nodes, with multilock.Join.
	JoinedFeature Feature = "joined"
)

// These features change how a call waits.
const (
	// TryFeature makes calls that do not wait.
	TryFeature Feature = "try"
	// FairFeature uses the option Fair.
	FairFeature Feature = "fair"
	// DeadlineFeature makes calls that soon give up, through their context or the option Wait.
	DeadlineFeature Feature = "deadline"
	// FailOnNoQuorumFeature uses the option FailOnNoQuorum.
	FailOnNoQuorumFeature Feature = "failonnoquorum"
)

// These features change how a lock is held.
const (
	// LeaseFeature uses the option Lease.
	LeaseFeature Feature = "lease"
	// MaxHoldFeature uses the option MaxHold.
	MaxHoldFeature Feature = "maxhold"
	// MinHoldFeature uses the option MinHold.
	MinHoldFeature Feature = "minhold"
	// ExtendFeature calls Extend and ExtendFor.
	ExtendFeature Feature = "extend"
	// DetachFeature calls Detach and then Resume, on another Locker if there is one.
	DetachFeature Feature = "detach"
	// DoFeature calls Do and TryDo.
	DoFeature Feature = "do"
	// ReentrantFeature uses the option Reentrant.
	ReentrantFeature Feature = "reentrant"
	// ForceUnlockFeature makes a forced unlock race with the holder's Unlock.
	ForceUnlockFeature Feature = "forceunlock"
)

// Features returns all features.
func Features() []Feature {
	return []Feature{
		SharedFeature, PermitsFeature, SetsFeature, TryFeature, FairFeature, DeadlineFeature,
		LeaseFeature, MaxHoldFeature, MinHoldFeature, ExtendFeature, DetachFeature, DoFeature, ReentrantFeature,
		JoinedFeature, FailOnNoQuorumFeature, ForceUnlockFeature,
	}
}

// featuresOfWork maps a workload to a feature that it implies. It lists only features on which the bounds of a plan
// depend.
var featuresOfWork = map[string]Feature{"permits": PermitsFeature, "any": DetachFeature, MinHoldWork: MinHoldFeature}

// NeedsSecondLocker reports whether the features of a plan need a second Locker alongside each Locker of a client.
func NeedsSecondLocker(p Plan) bool { return p.MayUse(JoinedFeature) || p.MayUse(ForceUnlockFeature) }

// MayUse reports whether a plan lists a feature or has a workload that implies it. Only PermitsFeature, DetachFeature
// and MinHoldFeature are inferred from the workload.
func (p Plan) MayUse(f Feature) bool {
	return featuresOfWork[p.Work] == f || slices.Contains(p.Features, f)
}
