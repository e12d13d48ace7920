package wire

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Result is a server's response to a single command.
type Result struct {
	// Value is an int64, a string, or a []any whose elements are values of these types or errors.
	Value any
	// Err is the error returned by the server, or the reason that no result was received.
	Err error
}

// HasResult reports whether the server has answered a command, if only with an error. Otherwise the
// command may or may not have been executed.
func HasResult(result Result) bool {
	return nodeerror.ServerReplied(result.Err) && (result.Err != nil || result.Value != nil)
}

// IsUnknownScript reports whether the server lacks the script of a command, as after a restart or SCRIPT FLUSH.
func IsUnknownScript(result Result) bool {
	return result.Err != nil && strings.HasPrefix(result.Err.Error(), "NOSCRIPT")
}

// Scripts return these numbers.
const (
	resultNo  int64 = 0
	resultYes int64 = 1
	// resultKeyRestored is returned by an Extend that found the key missing and set it again.
	resultKeyRestored int64 = 2
	// pttlNoKey is what PTTL returns for a key that does not exist.
	pttlNoKey int64 = -2
)

// ParseReply turns the server's result for one request into a Reply.
func ParseReply(req *protocol.Request, result Result, rules *protocol.Rules) protocol.Reply {
	if result.Err != nil {
		err, permanent := nodeerror.Explain(result.Err)
		return protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: err, Permanent: permanent}
	}
	if token, isGrant := ParsePlainGrant(req, result, rules); isGrant {
		return protocol.Reply{Vote: quorum.Granted, Sent: true, Token: token}
	}
	reply, ok := ParseAbstention(result.Value, rules)
	switch {
	case ok:
	case req.Op == protocol.OpExtendMany:
		reply, ok = parseExtendMany(req, result.Value, rules)
	default:
		reply, ok = operations[req.Op].parseResult(req, result.Value)
	}
	if !ok {
		err := fmt.Errorf("%s: unexpected reply %v: check for a proxy that rewrites replies", req.Op, result.Value)
		reply = protocol.Reply{Vote: quorum.Unknown, Err: err}
	}
	if space := protocol.NodeSpaceOf(rules); space.RenamesKeys() {
		restoreKeys(&reply, space)
	}
	reply.Sent = true
	return reply
}

// parseExtendMany parses a list that has the result of an Extend for each entry of the request.
func parseExtendMany(req *protocol.Request, result any, rules *protocol.Rules) (reply protocol.Reply, ok bool) {
	list, _ := result.([]any)
	isNoGrant := func(element any) bool { return element != resultYes }
	if result == (usualGrant{}) || len(list) == len(req.All) && !slices.ContainsFunc(list, isNoGrant) {
		return protocol.Reply{Vote: quorum.Granted}, true
	}
	entries := make([]protocol.Reply, len(list))
	extend := protocol.Request{Op: protocol.OpExtend}
	for i, element := range list {
		entries[i] = ParseReply(&extend, resultOfElement(element), rules)
	}
	return protocol.ExtendManyReply(entries), len(list) == len(req.All)
}

// restoreKeys turns the keys that a node has listed in its reply into those of the fleet.
func restoreKeys(reply *protocol.Reply, space keyspace.NodeSpace) {
	// The readers' marker names the namespace, which on the node includes the prefix of a hook.
	if space.HookPrefix != "" && reply.Holder == protocol.ReadersMarkerIn(space.NamespaceOnNode()) {
		reply.Holder = protocol.ReadersMarkerIn(space.Namespace)
	}
	for i, key := range reply.Keys {
		reply.Keys[i] = space.FromNode(key)
	}
	for i, grant := range reply.Handed {
		reply.Handed[i].Key = space.FromNode(grant.Key)
	}
	longLocks := protocol.LongLockPageOf(reply).Locks
	for i, lock := range longLocks {
		longLocks[i].Key = space.FromNode(lock.Key)
	}
}

// ParseAbstention parses an abstention: a script's result that says why the node does not vote. All
// scripts use the same form for it; see check-vote.lua and check-old-master.lua. ok is false for any other result.
func ParseAbstention(result any, rules *protocol.Rules) (reply protocol.Reply, ok bool) {
	if _, isList := result.([]any); !isList {
		return protocol.Reply{}, false // Most results are numbers, and should cost little.
	}
	var reason, cause string
	var millis, layoutCode uint64
	reply.Vote = quorum.Unknown
	switch {
	case unpackList(result, &reason, &millis, &layoutCode) && reason == "config":
		reply.Permanent = true
		reply.Err = nodeerror.LayoutMismatch(protocol.ParseLayoutCode(int(layoutCode)), protocol.LayoutOf(rules), protocol.NodeSpaceOf(rules))
	case unpackList(result, &reason, &millis) && reason == "quarantine":
		reply.Left = time.Duration(millis) * time.Millisecond
		reply.Err = nodeerror.QuarantineAfterDataLoss(reply.Left)
	case unpackList(result, &reason, &millis, &cause) && reason == "quarantine" && cause == "evicted":
		reply.Left = time.Duration(millis) * time.Millisecond
		reply.Err = nodeerror.QuarantineAfterEviction(reply.Left)
	case unpackList(result, &reason) && reason == "missing":
		reply.Err = nodeerror.ReplicasMissing(protocol.NodeSpaceOf(rules).NamespaceOnNode())
	case unpackList(result, &reason):
		reply, ok = abstentionsByReason[reason]
		return reply, ok
	default:
		return protocol.Reply{}, false
	}
	return reply, true
}

// abstentionsByReason maps a script's reason for not voting to the Reply. It has only the reasons that
// come without further details.
var abstentionsByReason = map[string]protocol.Reply{
	"resuming": {Vote: quorum.Unknown, Err: nodeerror.ErrResumeInProgress},
	"replica":  {Vote: quorum.Unknown, Err: nodeerror.ErrReplica, Permanent: true},
	"new":      {Vote: quorum.Unknown, Err: nodeerror.ErrNoValidEpoch},
	"evicted":  {Vote: quorum.Unknown, Err: nodeerror.ErrEvicted},
	"evicts":   {Vote: quorum.Unknown, Err: nodeerror.ErrEvictsUnguarded, Permanent: true},
	"double":   {Vote: quorum.Unknown, Err: nodeerror.ErrRecentlyPromoted},
	"behind":   {Vote: quorum.Unknown, Err: nodeerror.ErrCatchingUp, Behind: true},

	"alone":       {Vote: quorum.Unknown, Err: nodeerror.ErrNoReplica},
	"attached":    {Vote: quorum.Unknown, Err: nodeerror.ErrReplicaSyncing},
	"syncing":     {Vote: quorum.Unknown, Err: nodeerror.ErrReplicaSyncing},
	"unconfirmed": {Vote: quorum.Unknown, Err: nodeerror.ErrReplicaUnconfirmed},
}

// Each function below parses the result of a script, and serves as an operation.parseResult. The comment
// at the top of each script describes its result.

func parseYesOrNo(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	return protocol.Reply{Vote: protocol.GrantedIf(result == resultYes)}, result == resultYes || result == resultNo
}

func parseGrant(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	if token, isToken := result.(int64); isToken {
		return protocol.Reply{Vote: quorum.Granted, Token: uint64(token)}, true
	}
	reply.Listing, ok = unpackRefusal(req, result, &reply.Left, &reply.Holder)
	reply.Vote = quorum.Refused
	return reply, ok
}

// parseExtend leaves the grant to [ParsePlainGrant].
func parseExtend(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	if result == resultKeyRestored {
		return protocol.Reply{Vote: quorum.Unknown, Repaired: true}, true
	}
	var dataLost bool
	ok = unpackList(result, &reply.Left, &reply.Holder) || unpackList(result, &reply.Left, &reply.Holder, &dataLost)
	reply.Vote = quorum.Refused
	if dataLost {
		reply.State = protocol.StateBlank
	}
	return reply, ok
}

func parsePoll(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	reply.Vote = quorum.Granted
	var others, grants []any
	ok = unpackList(result, &reply.Now, &reply.Token, &reply.Left, &reply.Holder, &reply.Free, &others, &grants)
	if !ok {
		return parsePollOfHeldLock(result)
	}
	for pair := range slices.Chunk(others, 2) {
		var entry protocol.QueueEntry
		if !unpackList(pair, &entry.Waiter, &entry.Ticket) {
			return protocol.Reply{}, false
		}
		reply.QueueEntries = append(reply.QueueEntries, entry)
	}
	for pair := range slices.Chunk(grants, 2) {
		var grant protocol.Entry
		if !unpackList(pair, &grant.Key, &grant.Value) {
			return protocol.Reply{}, false
		}
		reply.Handed = append(reply.Handed, grant)
	}
	return reply, slotsInRange(reply.Free, req.Slots)
}

// parsePollOfHeldLock reads the result of poll-fast.lua.
func parsePollOfHeldLock(result any) (reply protocol.Reply, ok bool) {
	reply.Vote = quorum.Granted
	if unpackList(result, &reply.Now, &reply.Left, &reply.Holder) {
		return reply, true
	}
	var waiter, score string
	ok = unpackList(result, &reply.Now, &reply.Left, &reply.Holder, &waiter, &score)
	// Some servers write a score with an exponent.
	ticket, err := strconv.ParseFloat(score, 64)
	reply.QueueEntries = []protocol.QueueEntry{{Waiter: waiter, Ticket: uint64(ticket)}}
	return reply, ok && err == nil
}

// slotsInRange reports whether all these slot numbers exist in a semaphore with slotCount slots. A lock
// has a slotCount of 0, and counts as the single slot 0.
func slotsInRange(slots []int, slotCount int) bool {
	return !slices.ContainsFunc(slots, func(slot int) bool { return slot < 0 || slot >= max(slotCount, 1) })
}

func parseMark(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	var mark protocol.EpochStatus
	ok = unpackAtLeast(3, result, &mark.Votes, &mark.TokenBound, &mark.Now,
		&mark.MaxTTL, &mark.LongestTTL, &mark.LongLockTTL, &mark.HasPlaceholders)
	return mark.Reply(), ok
}

func parseEpochStatus(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	var status protocol.EpochStatus
	abstention := new([]any)
	unpackWith := func(detail any) bool {
		return unpackAtLeast(3, result, &status.MaxTTL, &status.Votes, &status.LongestTTL, &status.LongLockTTL,
			detail, &status.HasPlaceholders)
	}
	ok = unpackWith(abstention) || unpackWith(&status.TokenBound)
	return status.Reply(), ok
}

func parseAdmit(req *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	var status protocol.EpochStatus
	hasText := unpackList(result, &status.MaxTTL, &status.Votes, &status.LongestTTL, &status.LongLockTTL, &status.WatchRecord)
	if hasText && status.MaxTTL == 0 {
		return status.Reply(), true
	}
	return parseEpochStatus(req, result)
}

// WhyNodeAbstains returns the reason why a node does not vote, given the result of a Watch or an Admit. It returns nil
// if the node votes. A node without an epoch does not.
func WhyNodeAbstains(result any, rules *protocol.Rules) error {
	const abstentionIndex = 4
	if abstention, ok := ParseAbstention(result, rules); ok {
		return abstention.Err
	}
	if status, _ := parseEpochStatus(nil, result); status.Vote == quorum.Granted {
		return nil
	}
	if list, _ := result.([]any); len(list) > abstentionIndex {
		return WhyNodeAbstains(list[abstentionIndex], rules)
	}
	return nodeerror.ErrDataLost
}

func parseSurvey(_ *protocol.Request, result any) (reply protocol.Reply, ok bool) {
	var survey protocol.SurveyReply
	state := (*string)(&survey.State)
	ok = unpackList(result, &survey.Identity, state, &survey.Now, &survey.Cursor) ||
		unpackAtLeast(3, result, &survey.Identity, state, &survey.Now, &survey.MaxTTL, &survey.LongLockTTL, &survey.HasPlaceholders)
	return survey.Reply(), ok
}
