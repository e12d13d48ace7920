package wire

import (
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

var rollCallScript = newScript(voteLua, include("ttl-record", "roll-call"))

// RollCallStep says what a client wants of roll-call.lua.
type RollCallStep string

const (
	// RollCallLook only brings the owner record and the quarantine up to date.
	RollCallLook RollCallStep = "look"
	// RollCallBegin also asks for the turn to call the roll.
	RollCallBegin RollCallStep = "begin"
	// RollCallEnd reports a roll call that has succeeded.
	RollCallEnd RollCallStep = "end"
)

// RollCallState says how a hash slot stands with its lag.
type RollCallState string

const (
	// RollCallOff means that the server is too old for roll calls, or denies their keys.
	RollCallOff RollCallState = "off"
	// RollCallNoEpoch means that the node neither votes, nor has begun a quarantine.
	RollCallNoEpoch RollCallState = "no epoch"
	// RollCallLags means that the quarantine has its whole lag.
	RollCallLags RollCallState = "lags"
	// RollCallTurn means the same, and that this client is to call the roll.
	RollCallTurn RollCallState = "turn"
	// RollCallProven means that a roll call has ended the lag, and that the rest of the quarantine runs.
	RollCallProven RollCallState = "proven"
	// RollCallBehind means that this rest is over too, so that the node can catch up.
	RollCallBehind RollCallState = "behind"
	// RollCallVotes means that the node votes, and that its server is recorded as the owner.
	RollCallVotes RollCallState = "votes"
)

// RollCall is a request to roll-call.lua (R18). It is no operation of package protocol, because only the transport of a
// hash slot sends it, outside the order of other requests.
type RollCall struct {
	Step RollCallStep
	// Server names the server that gets the request, as an owner.
	Server string
	// KnownOwner is the last owner that the client has seen recorded, or empty.
	KnownOwner string
	// Quarantine is from the reply that gave the client its turn. Only RollCallEnd needs it.
	Quarantine string
	// LatestClock is the latest time that any member has answered with. Only RollCallEnd needs it.
	LatestClock time.Time
}

// Command returns the command for the request.
func (r RollCall) Command(rules *protocol.Rules, receipt Receipt) []any {
	space := protocol.NodeSpaceOf(rules)
	return []any{
		"eval", rollCallScript[variantFor(rules)]().source, 1, space.Qualify(keyspace.Epoch),
		string(r.Step), r.Server, r.KnownOwner, protocol.LayoutOf(rules).Code(),
		rules.Lag.Milliseconds(), rules.MinQuarantine.Milliseconds(), r.Quarantine, r.LatestClock.UnixMilli(), space.Prefix(),
		receipt.word(),
	}
}

// RollCallReply is the result of roll-call.lua.
type RollCallReply struct {
	// State is empty if the result could not be read.
	State RollCallState
	// Quarantine names the quarantine for which the roll is called. It is set with RollCallTurn.
	Quarantine string
	// PreviousOwner is the recorded owner, if there is one. It is set with RollCallTurn.
	PreviousOwner string
}

// ParseRollCallReply reads the result of a [RollCall].
func ParseRollCallReply(result any) RollCallReply {
	list, _ := result.([]any)
	var texts [3]string
	for i := range min(len(list), len(texts)) {
		texts[i], _ = list[i].(string)
	}
	return RollCallReply{State: RollCallState(texts[0]), Quarantine: texts[1], PreviousOwner: texts[2]}
}
