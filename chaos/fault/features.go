package fault

import "slices"

// Feature is a library feature that calls in a plan may use, independently of the plan's workload.
type Feature string

// Features that select the type of lock.
const (
	// SharedFeature uses shared locks and Downgrade.
	SharedFeature Feature = "shared"
	// PermitsFeature uses semaphore permits.
	PermitsFeature Feature = "permits"
	// SetsFeature acquires two locks as a multi-lock.
	SetsFeature Feature = "sets"
	// JoinedFeature uses multilock.Join to acquire a multi-lock across two Lockers that share the same nodes.
	JoinedFeature Feature = "joined"
)

// Features that affect how a call waits.
const (
	// TryFeature uses non-blocking calls.
	TryFeature Feature = "try"
	// FairFeature uses the Fair option.
	FairFeature Feature = "fair"
	// DeadlineFeature uses calls with a short timeout, set through the context or the Wait option.
	DeadlineFeature Feature = "deadline"
	// FailOnNoQuorumFeature uses the FailOnNoQuorum option.
	FailOnNoQuorumFeature Feature = "failonnoquorum"
)

// Features that affect how a lock is held.
const (
	// LeaseFeature uses the Lease option.
	LeaseFeature Feature = "lease"
	// MaxHoldFeature uses the MaxHold option.
	MaxHoldFeature Feature = "maxhold"
	// MinHoldFeature uses the MinHold option.
	MinHoldFeature Feature = "minhold"
	// ExtendFeature calls Extend and ExtendFor.
	ExtendFeature Feature = "extend"
	// DetachFeature calls Detach and then Resume, on another Locker if there is one.
	DetachFeature Feature = "detach"
	// DoFeature calls Do and TryDo.
	DoFeature Feature = "do"
	// ReentrantFeature uses the Reentrant option.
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

// impliedFeatures maps a workload to a feature that it implies. It lists only features on which the bounds of a plan
// depend.
var impliedFeatures = map[string]Feature{"permits": PermitsFeature, "any": DetachFeature, MinHoldWork: MinHoldFeature}

// NeedsSecondLocker reports whether the plan's features require each Locker to be paired with a second Locker.
func NeedsSecondLocker(p Plan) bool { return p.MayUse(JoinedFeature) || p.MayUse(ForceUnlockFeature) }

// MayUse reports whether a plan lists a feature or has a workload that implies it. Only PermitsFeature, DetachFeature
// and MinHoldFeature are inferred from the workload.
func (p Plan) MayUse(f Feature) bool {
	return impliedFeatures[p.Work] == f || slices.Contains(p.Features, f)
}
