package check

import "slices"

// Property returns the name of the property: "mutual exclusion", "fencing", "liveness" or "server load". It returns ""
// for any other value of c, including the empty Claim of checks that validate the history itself.
func (c Claim) Property() string {
	switch c {
	case C1:
		return "mutual exclusion"
	case C2:
		return "fencing"
	case C3:
		return "liveness"
	case C4:
		return "server load"
	}
	return ""
}

type kindDescription struct {
	kind     Kind
	headline string
}

// unlistedKind stands for all kinds without a description, and for findings without a kind, such as a crash.
const unlistedKind Kind = ""

// kindDescriptions lists the kinds of findings from the most severe to the least severe.
var kindDescriptions = []kindDescription{
	{DoubleGrant, "two clients held the same lock"},
	{TooMany, "a semaphore had more holders than permits"},
	{EarlyGrant, "a lock was granted before its MinHold had expired"},
	{NoOrder, "a lock was granted before the previous lease had expired"},
	{LostUpdate, "an update to the fenced store was lost"},
	{StaleAccess, "the store accepted a stale fencing token"},
	{WrongValue, "the fenced store had an unexpected value"},
	{TokenRepeated, "a fencing token was issued twice"},
	{TokenBack, "a fencing token did not increase"},
	{NoTokenOrder, "fencing tokens were issued out of order"},
	{TokenMissing, "a lock was granted without a fencing token"},
	{unlistedKind, "a check did not pass"},
	{LostLock, "a healthy holder lost its lock"},
	{Stuck, "a lock stayed unavailable after all faults were healed"},
	{Left, "a key was left behind on a node"},
	{GaveUp, "a candidate left the leader election early"},
	{Leaderless, "no leader was elected in time"},
	{NoReconnect, "a call failed instead of reconnecting"},
	{LongPause, "locking was interrupted for longer than allowed"},
	{FalseOutage, "a FailOnNoQuorum call failed although a quorum was available"},
	{MissedOutage, "a FailOnNoQuorum call kept waiting without a quorum"},
	{Idle, "a free lock was not granted in time"},
	{Overtaken, "a waiter was overtaken by a later call"},
	{TooMuch, "a node ran more scripts than allowed"},
	{Missing, "the history is incomplete"},
	{Stalled, "this machine was overloaded or suspended"},
	{Undecided, "a checker could not reach a verdict"},
	{TooLittle, "test coverage was insufficient"},
}

// Rank orders the kinds by severity. The most severe kind, DoubleGrant, has the lowest rank. Ranks are only meant to be
// compared with each other, and may change between releases.
func (k Kind) Rank() int {
	rank := slices.IndexFunc(kindDescriptions, func(d kindDescription) bool { return d.kind == k })
	if rank < 0 {
		return unlistedKind.Rank()
	}
	return rank
}

// Headline returns a short description of the kind, such as "two clients held the same lock".
func (k Kind) Headline() string { return kindDescriptions[k.Rank()].headline }
