package protocol

// Op identifies the operation of a Request.
type Op uint8

// Each operation is documented at its typed request: OpAcquire at [Acquire], and so on. The numbers
// up to OpPoll are public API.
const (
	OpAcquire Op = iota
	OpExtend
	OpRelease
	OpResume
	OpFence
	OpInspect
	OpForce
	OpMark
	OpCatchUp
	OpSurvey
	OpVouch
	OpEnter
	OpLeave
	OpHandoff
	OpAcquireAll
	OpSlots
	OpLeaveSlots
	OpEcho
	OpSetMaxTTL
	OpExpire
	OpScan
	OpPoll

	// The transport sends these operations by itself, to learn whether its server may vote.

	OpWatch
	OpAdmit
	OpReadEvictionPolicy
	OpReadEvictionCount

	// The catch-up job sends these, and only if a node has reported long locks or placeholders.

	OpReadLongLocks
	OpCopyLongLocks

	// A Locker sends this only to nodes that it has made itself. On the wire it is an OpExtend.

	OpExtendMany

	// The transport sends this by itself, and only to a server that has had a replica.

	OpReadReplication

	// The catch-up job sends this, and only about listed locks.

	OpFindTombstone

	// A Locker sends this after a release has failed on another node.

	OpRelay

	// The catch-up job sends this, and only if a node has reported placeholders.

	OpCopyPlaceholders

	// The transport sends this by itself, and only after the server has answered a lock request with an error.

	OpCheckWrite

	// OpCount is the number of operations.
	OpCount = int(iota)
)

// opNames maps each operation to its name in error messages. "pass" and "settle" are the public names of the handoff
// and the catch-up.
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
	OpHandoff:            "pass",
	OpEnter:              "enter",
	OpLeave:              "leave",
	OpSlots:              "look at permits",
	OpLeaveSlots:         "leave of permits",
	OpEcho:               "echo",
	OpRelay:              "relay of a release",
	OpMark:               "mark",
	OpCatchUp:            "settle",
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
