package protocol

// Op identifies the operation of a Request.
type Op uint8

// Each operation is documented at its typed request: OpAcquire at [Acquire], and so on.
const (
	OpAcquire Op = iota
	OpAcquireAll
	OpExtend
	OpExtendMany // On the wire it is an OpExtend.
	OpRelease
	OpExpire
	OpResume
	OpFence
	OpCheckHolder
	OpInspect
	OpForce
	OpScan

	// Waiting calls use these.

	OpPoll
	OpHandoff
	OpSlots
	OpRelay
	OpEcho

	// Bootstrap, SetMaxTTL and the catch-up job use these.

	OpSurvey
	OpVouch
	OpSetMaxTTL
	OpMark
	OpCatchUp
	OpReadLongLocks
	OpCopyLongLocks
	OpFindTombstone
	OpCopyPlaceholders

	// The transport sends these by itself, to learn whether its server may vote.

	OpWatch
	OpAdmit
	OpReadEvictionPolicy
	OpReadEvictionCount
	OpReadReplication
	OpCheckWrite

	// OpCount is the number of operations.
	OpCount = int(iota)
)

// opNames maps each operation to its name in error messages.
var opNames = [OpCount]string{
	OpAcquire:            "acquire",
	OpAcquireAll:         "acquire of all",
	OpExtend:             "extend",
	OpExtendMany:         "extend of many",
	OpRelease:            "release",
	OpResume:             "resume",
	OpFence:              "fence",
	OpExpire:             "expire",
	OpInspect:            "inspect",
	OpForce:              "force",
	OpScan:               "scan",
	OpPoll:               "poll",
	OpHandoff:            "handoff",
	OpCheckHolder:        "check of the holder",
	OpSlots:              "look at permits",
	OpEcho:               "echo",
	OpRelay:              "relay of a release",
	OpMark:               "mark",
	OpCatchUp:            "catch-up",
	OpSurvey:             "survey",
	OpVouch:              "vouch",
	OpSetMaxTTL:          "change of MaxTTL",
	OpWatch:              "watch",
	OpAdmit:              "admit",
	OpReadEvictionPolicy: "read of the eviction policy",
	OpReadLongLocks:      "read of long locks",
	OpCopyLongLocks:      "copy of long locks",
	OpCopyPlaceholders:   "copy of placeholders",
	OpFindTombstone:      "look for a tombstone",
	OpReadEvictionCount:  "read of the eviction counter",
	OpReadReplication:    "read of the replicas",
	OpCheckWrite:         "write check",
}

// String returns the operation's name as it appears in error messages.
func (o Op) String() string { return opNames[o] }

// IsRelease reports whether an operation removes the holder's value from the key. Such a request
// must be repeated until the value is certainly gone (R5).
func IsRelease(op Op) bool { return op == OpRelease || op == OpHandoff || op == OpExpire }

// IsExtension reports whether an operation prolongs held locks.
func IsExtension(op Op) bool { return op == OpExtend || op == OpExtendMany }

// HasEntries reports whether an operation has its keys and values in Request.All.
func HasEntries(op Op) bool { return op == OpAcquireAll || op == OpExtendMany }

// MaySetKey reports whether a request may put its value into a key, so that it needs a release.
func MaySetKey(req *Request) bool {
	return req.Op == OpAcquire || req.Op == OpAcquireAll || req.Op == OpResume || req.Repair
}
