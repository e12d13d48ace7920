package wire

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

const ms = time.Millisecond

// list builds a result as a client library returns it, with every integer converted to int64.
func list(elements ...any) []any {
	for i, element := range elements {
		if number, isInt := element.(int); isInt {
			elements[i] = int64(number)
		}
	}
	return elements
}

func parse(op protocol.Op, result any, rules protocol.Rules) protocol.Reply {
	req := protocol.Request{Op: op, Value: "v", All: []protocol.Entry{{Key: "a"}, {Key: "b"}}}
	return ParseReply(&req, Result{Value: result}, &rules)
}

// resultsInFull lists the longest form of each script's result, and the expected reply.
var resultsInFull = []struct {
	op     protocol.Op
	result []any
	reply  protocol.Reply
}{
	{protocol.OpAcquire, list(5, "x"), protocol.Reply{Vote: quorum.Refused, Left: 5 * ms, Holder: "x"}},
	{protocol.OpAcquireAll, list(5, "x", 2), protocol.Reply{Vote: quorum.Refused, Left: 5 * ms, Holder: "x", Key: "b"}},
	{protocol.OpExtend, list(-2, "", 1), protocol.Reply{Vote: quorum.Refused, State: protocol.StateBlank}},
	{protocol.OpInspect, list(-1, "x", "r"), protocol.Reply{Vote: quorum.Granted, Left: -ms, Holder: "x", Readers: []string{"r"}}},
	{protocol.OpSlots, list(5, list(0), 1), protocol.Reply{Vote: quorum.Granted, Left: 5 * ms, Free: []int{0}, ListsSlots: true, HasSpareSlots: true}},
	{protocol.OpSlots, list(5, list(), 0), protocol.Reply{Vote: quorum.Refused, Left: 5 * ms, ListsSlots: true}},
	{protocol.OpScan, list("7", "k"), protocol.Reply{Vote: quorum.Granted, Keys: []string{"k"}, State: protocol.StateMore, Key: "7"}},
	{protocol.OpScan, list("0", "k"), protocol.Reply{Vote: quorum.Granted, Keys: []string{"k"}}},
	{protocol.OpPoll, list("8", "7", 5, "x", list(0), list("1|w", "6"), list("k", "v")), protocol.Reply{
		Vote: quorum.Granted, Now: 8, Token: 7, Left: 5 * ms, Holder: "x", Free: []int{0},
		QueueEntries: []protocol.QueueEntry{{Waiter: "1|w", Ticket: 6}}, Handed: []protocol.Entry{{Key: "k", Value: "v"}},
	}},
	{protocol.OpPoll, list("8", 5, "x", "1|w", "1.5e+3"), protocol.Reply{
		Vote: quorum.Granted, Now: 8, Left: 5 * ms, Holder: "x", QueueEntries: []protocol.QueueEntry{{Waiter: "1|w", Ticket: 1500}},
	}},
	{protocol.OpMark, list(1, "7", "8", 2, 3, 4), protocol.EpochStatus{
		Votes: true, TokenBound: 7, Now: 8, MaxTTL: 2 * ms, LongestTTL: 3 * ms, LongLockTTL: 4 * ms,
	}.Reply()},
	{protocol.OpWatch, list(2, 1, 3, 4, "7"), protocol.EpochStatus{Votes: true, MaxTTL: 2 * ms, LongestTTL: 3 * ms, LongLockTTL: 4 * ms, TokenBound: 7}.Reply()},
	{protocol.OpWatch, list(2, 0, 3, 0, list("behind")), protocol.EpochStatus{MaxTTL: 2 * ms, LongestTTL: 3 * ms}.Reply()},
	{protocol.OpAdmit, list(2, 1, 3, 0, "7"), protocol.EpochStatus{Votes: true, MaxTTL: 2 * ms, LongestTTL: 3 * ms, TokenBound: 7}.Reply()},
	{protocol.OpAdmit, list(0, 0, 0, 0, "7"), protocol.EpochStatus{WatchRecord: "7"}.Reply()},
	{protocol.OpSurvey, list("id", "valid", "8", 2, 4), protocol.SurveyReply{
		Identity: "id", State: protocol.StateValid, Now: 8, MaxTTL: 2 * ms, LongLockTTL: 4 * ms,
	}.Reply()},
	{protocol.OpReadLongLocks, list(1, "id", "7", list("k", "v", 5), 8), protocol.LongLockPage{
		Votes: true, Data: "id", Cursor: "7", Locks: []protocol.LongLock{{Entry: protocol.Entry{Key: "k", Value: "v"}, Left: 5 * ms}},
		Unread: 8,
	}.Reply()},
}

// resultsInFull pairs the longest form of each script's result with the expected reply. A tombstone records that a lock
// with a TTL above the MaxTTL was released or force-unlocked.
func TestEveryPartOfAResultReachesTheReply(t *testing.T) {
	t.Parallel()
	for _, c := range resultsInFull {
		c.reply.Sent = true
		if got := parse(c.op, c.result, protocol.Rules{}); !reflect.DeepEqual(got, c.reply) {
			t.Errorf("%s: %v is parsed as %+v, want %+v", c.op, c.result, got, c.reply)
		}
	}
	for _, tombstone := range []protocol.Tombstone{protocol.NoTombstone, protocol.TombstoneOfRelease, protocol.TombstoneOfForce} {
		reply := parse(protocol.OpFindTombstone, int64(tombstone), protocol.Rules{})
		require.Equal(t, "tombstone", protocol.TombstoneOf(&reply), tombstone)
		require.Equal(t, "vote", reply.Vote, protocol.GrantedIf(tombstone != protocol.NoTombstone))
	}
	for holder, vote := range map[string]quorum.Vote{"v": quorum.Granted, "x": quorum.Refused, "": quorum.Refused} {
		reply := parse(protocol.OpCheckHolder, holder, protocol.Rules{})
		require.Equal(t, "the vote on a holder", reply.Vote, vote)
		require.Equal(t, "the holder", reply.Holder, holder)
	}
	for old, vote := range map[int64]quorum.Vote{0: quorum.Refused, 1: quorum.Granted} {
		reply := parse(protocol.OpSetMaxTTL, old, protocol.Rules{})
		require.Equal(t, "the vote on a MaxTTL", reply.Vote, vote)
		require.Equal(t, "the old MaxTTL", reply.MaxTTL, time.Duration(old)*ms)
	}
}

// corruptions returns one copy of a result per nested element, with that element replaced by a type that no script
// returns.
func corruptions(result any) []any {
	corrupted := []any{1.5}
	elements, _ := result.([]any)
	for i, element := range elements {
		for _, wrong := range corruptions(element) {
			changed := slices.Clone(elements)
			changed[i] = wrong
			corrupted = append(corrupted, changed)
		}
	}
	return corrupted
}

// Besides the listed results, the test corrupts valid ones by replacing one element at a time with a float.
func TestMalformedResultIsNotAVote(t *testing.T) {
	t.Parallel()
	wrongResults := map[protocol.Op][]any{
		protocol.OpAcquireAll:    {list(5, "x", 0)},
		protocol.OpCheckHolder:   {int64(1), list("v")},
		protocol.OpSlots:         {list(5, list(), 2)},
		protocol.OpExtendMany:    {list(1), list(1, 1, 1)},
		protocol.OpFindTombstone: {int64(-1), int64(3), "1"},
		protocol.OpMark:          {list(1, "7"), list(1, "7", "8", 2, 3, 4, 5)},
		protocol.OpRelease:       {list("other", "9", "3"), list("other", "9"), list("other", "9", "evicted"), list("quarantine", "9", "other")},
	}
	for _, c := range resultsInFull {
		isAbstention := c.op == protocol.OpWatch && c.reply.Vote == quorum.Refused
		if !isAbstention {
			wrongResults[c.op] = append(wrongResults[c.op], corruptions(c.result)...)
		}
	}
	for op, results := range wrongResults {
		for _, result := range results {
			reply := parse(op, result, protocol.Rules{})
			if reply.Vote != quorum.Unknown || !strings.Contains(fmt.Sprint(reply.Err), "unexpected reply") {
				t.Errorf("%s: %v is parsed as %+v", op, result, reply)
			}
		}
	}
}

// An abstention is a script's reason for not voting. It can stand alone, follow a status (MaxTTL, whether the node
// votes, longest TTL, long-lock TTL), or follow a vote report (expected, attached and online replicas, lag in ms).
func TestAnAbstentionSaysWhyAndWhetherWaitingHelps(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		result    []any
		wantText  string
		left      time.Duration
		permanent bool
	}{
		{list("config", "9", "5"), "list 5 nodes, but this client lists 3", 0, true},
		{list("replica"), "is a replica", 0, true},
		{list("evicts"), "node has evicted keys", 0, true},
		{list("quarantine", "9"), "another 1s: the node is new", 9 * ms, false},
		{list("quarantine", "9", "evicted"), "another 1s: the node has evicted keys", 9 * ms, false},
		{list("missing"), nodeerror.ReplicasMissing("").Error(), 0, false},
		{list("behind"), "catching up", 0, false},
	} {
		rules := protocol.Rules{N: 3}
		reply := parse(protocol.OpAcquire, c.result, rules)
		want := protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: reply.Err, Left: c.left, Permanent: c.permanent, Behind: c.result[0] == "behind"}
		if !reflect.DeepEqual(reply, want) || !strings.Contains(fmt.Sprint(reply.Err), c.wantText) {
			t.Errorf("%v is parsed as %+v", c.result, reply)
		}
		require.Equal(t, "in a status", fmt.Sprint(WhyNodeAbstains(list(2, 0, 3, 0, c.result), &rules)), reply.Err.Error())

		report, ok := ParseVoteReport(list(3, 2, 1, 4, c.result), &rules)
		require.Equal(t, "the report is accepted", ok, true)
		require.Equal(t, "in a report", fmt.Sprint(report.Abstention), reply.Err.Error())
		require.Equal(t, "report", report, VoteReport{report.Abstention, c.left, ReplicaCounts{Expected: 3, Attached: 2, Online: 1}, 4 * ms})
	}
	require.Equal(t, "a node that votes", WhyNodeAbstains(list(2, 1, 3, 0, "7"), &protocol.Rules{}), nil)
	require.Equal(t, "a node without an epoch", WhyNodeAbstains(list(0, 0, 0, 0), &protocol.Rules{}), nodeerror.ErrDataLost)
	for _, result := range append(corruptions(list(3, 2, 1, 4)), list(3, 2, 1), list(3, 2, 1, 4, "x")) {
		_, ok := ParseVoteReport(result, &protocol.Rules{})
		require.Equal(t, fmt.Sprint(result, " is a report"), ok, false)
	}
}

func TestHashTagIsRemovedFromReturnedKeys(t *testing.T) {
	t.Parallel()
	rules := protocol.Rules{HashTag: keyspace.SlotTag(7)}
	key := protocol.NodeSpaceOf(&rules).ToNode("k")
	require.Equal(t, "scan", parse(protocol.OpScan, list("0", key), rules).Keys[0], "k")
	require.Equal(t, "poll", parse(protocol.OpPoll, list("8", "7", 5, "", list(), list(), list(key, "v")), rules).Handed[0].Key, "k")
	page := parse(protocol.OpReadLongLocks, list(1, "id", "", list(key, "v", 5), 0), rules)
	require.Equal(t, "long locks", protocol.LongLockPageOf(&page).Locks[0].Key, "k")
}

// A request may be resent after its reply was lost. isUnrepeatable means that a second run would not give this result
// again. mayFollowOwnRun means that the result may have been caused by an earlier run of the same request.
func TestResultsAffectedByResending(t *testing.T) {
	t.Parallel()
	release := protocol.Request{Op: protocol.OpRelease}
	repair := protocol.Request{Op: protocol.OpExtend, Repair: true}
	repairMany := protocol.Request{Op: protocol.OpExtendMany, Repair: true}
	for name, c := range map[string]struct {
		req                             protocol.Request
		result                          Result
		isUnrepeatable, mayFollowOwnRun bool
	}{
		"a release has deleted":        {release, Result{Value: resultYes}, true, false},
		"a release finds nothing":      {release, Result{Value: resultNo}, false, true},
		"a release fails with a 0":     {release, Result{Value: resultNo, Err: errors.ErrUnsupported}, false, false},
		"a release fails with a 1":     {release, Result{Value: resultYes, Err: errors.ErrUnsupported}, false, false},
		"a fence is refused":           {protocol.Request{Op: protocol.OpFence}, Result{Value: resultNo}, false, false},
		"a renewal finds its value":    {protocol.Request{Op: protocol.OpExtend}, Result{Value: resultYes}, false, false},
		"a repair finds its value":     {repair, Result{Value: resultYes}, false, true},
		"a repair has set the key":     {repair, Result{Value: resultKeyRestored}, true, false},
		"a repair finds another value": {repair, Result{Value: list(5, "x")}, false, false},
		"repairs have either outcome":  {repairMany, Result{Value: list(1, 2)}, true, true},
	} {
		require.Equal(t, name+", and is unrepeatable", IsUnrepeatable(c.req.Op, c.result), c.isUnrepeatable)
		require.Equal(t, name+", and may follow its own change", MayFollowOwnChange(&c.req, c.result), c.mayFollowOwnRun)
	}
	for op := range protocol.Op(protocol.OpCount) {
		require.Equal(t, op.String()+" is sent only once", !IsSafeToRepeat(op), op == protocol.OpForce || op == protocol.OpSetMaxTTL)
	}
}

func TestOnlyAValueOrAnErrorOfTheServerIsAResult(t *testing.T) {
	t.Parallel()
	require.Equal(t, "a value", HasResult(Result{Value: resultNo}), true)
	require.Equal(t, "an error of the server", HasResult(Result{Err: nodeerror.ErrSlotMoving}), true)
	require.Equal(t, "an error of the network", HasResult(Result{Err: io.EOF}), false)
	require.Equal(t, "nothing", HasResult(Result{}), false)
}

// A refused AcquireAll reports the 1-based position of the held key. An out-of-range position makes the vote Unknown.
func TestAcquireAllRefusalMustIdentifyRequestedKey(t *testing.T) {
	request := protocol.Request{Op: protocol.OpAcquireAll, All: []protocol.Entry{{Key: "a"}, {Key: "b"}}}
	for position, wantKey := range map[int64]string{-1: "", 0: "", 1: "a", 2: "b", 3: ""} {
		wantVote := quorum.Refused
		if wantKey == "" {
			wantVote = quorum.Unknown
		}
		result := Result{Value: []any{int64(1000), "holder", position}}
		reply := ParseReply(&request, result, &protocol.Rules{})
		if reply.Vote != wantVote || reply.Key != wantKey {
			t.Errorf("position %d: %v for %q, want %v for %q", position, reply.Vote, reply.Key, wantVote, wantKey)
		}
	}
}
