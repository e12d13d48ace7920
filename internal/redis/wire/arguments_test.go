package wire

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

const second, minute, hour = time.Second, time.Minute, time.Hour

// sentSettings lists which client settings are sent to a script.
type sentSettings struct{ layout, eviction, lag, fencing bool }

var (
	allSettings = sentSettings{layout: true, eviction: true, lag: true, fencing: true}
	allButLag   = sentSettings{layout: true, eviction: true, fencing: true}
)

// fullRequests lists requests whose transmitted fields have distinguishable values, and the settings sent with each.
var fullRequests = []struct {
	typed interface{ Request() protocol.Request }
	sends sentSettings
}{
	{protocol.Acquire{Key: "k", Value: "v", TTL: second, ProposedToken: 7, Standing: protocol.InTurn}, allButLag},
	{protocol.Acquire{Key: "k", Value: "v", TTL: second, ProposedToken: 7, Standing: protocol.Yielding}, allButLag},
	{protocol.Acquire{Key: "k", Value: "v", TTL: second, ProposedToken: 7, Standing: protocol.Trying, SlotCount: 200}, allButLag},
	{protocol.Acquire{Key: "k", Value: "v", TTL: second, ProposedToken: 7, SlotCount: 3}, allButLag},
	{protocol.AcquireAll{
		Entries: []protocol.Entry{{Key: "a", Value: "v"}}, TTL: second, ProposedToken: 7, Standing: protocol.Yielding, SlotCount: 200,
	}, allButLag},
	{protocol.AcquireAll{Entries: []protocol.Entry{{Key: "a", Value: "v"}}, TTL: second, ProposedToken: 7}, allButLag},
	{protocol.Extend{Key: "k", Value: "v", TTL: second, Token: 7, Repair: true, Check: true}, allSettings},
	{protocol.Extend{Key: "k", Value: "v", TTL: second, Placeholder: true}, allSettings},
	{protocol.Resume{Key: "k", Value: "v", TTL: second, ProposedToken: 7, OldValue: "o"}, allButLag},
	{protocol.Fence{Key: "k", Value: "v", Token: 7}, sentSettings{layout: true, lag: true}},
	{protocol.Poll{Key: "k", LockerID: "id", SlotCount: 200, FirstSlot: 3, WakeOthers: true, Announce: protocol.MessageIdle}, allButLag},
	{protocol.Poll{Key: "k", LockerID: "id", WakeOthers: true, Overload: protocol.OverloadNotice(1)}, allButLag},
	{protocol.Handoff{Key: "k", Value: "v", Successor: "1|w", ProposedToken: 7, Suffix: "s", SlotCount: 3}, allButLag},
	{protocol.Slots{Family: "k", SlotCount: 200, FirstSlot: 3}, sentSettings{}},
	{protocol.CheckHolder{Key: "k", Value: "v"}, sentSettings{}},
	{protocol.Inspect{Key: "k", CutsValue: true}, sentSettings{}},
	{protocol.Mark{}, sentSettings{layout: true, eviction: true}},
	{protocol.CatchUp{
		Floor: 7, SurveyedAt: 8, SurveyedMaxTTL: second, Grace: 2 * second, MaxTTL: 3 * second, MinQuarantine: minute,
		ClientUnixMillis: 9, LongLockTTL: hour, LongLockStep: protocol.ProbeBeforeCopy,
	}, sentSettings{layout: true, eviction: true, lag: true}},
	{protocol.Survey{Pattern: "*", Cursor: "7"}, sentSettings{layout: true, eviction: true}},
	{protocol.Vouch{Identity: "id", Floor: 7, Deadline: 1, MaxTTL: minute, Force: true}, sentSettings{layout: true, eviction: true, lag: true}},
	{protocol.SetMaxTTL{MaxTTL: minute}, sentSettings{layout: true, eviction: true}},
	{protocol.Watch{ExpectEpoch: true}, sentSettings{layout: true, eviction: true}},
	{protocol.Admit{
		ExpectEpoch: true, GivesHeadStart: true, WatchRecord: "w", MinQuarantine: second, LongestTTL: minute, ClientUnixMillis: 9,
	}, sentSettings{layout: true, eviction: true, lag: true}},
	{protocol.ReadLongLocks{Cursor: "7", Placeholders: true, MaxBytes: 8}, sentSettings{layout: true, eviction: true}},
	{protocol.CopyPlaceholders{
		Copier: "c", Turn: second, Placeholders: []protocol.LongLock{{Entry: protocol.Entry{Key: "k", Value: "v"}, Left: hour}},
	}, sentSettings{eviction: true}},
	{protocol.CopyLongLocks{
		Copier: "c", Turn: second, SurveyedAt: 8, Locks: []protocol.LongLock{{Entry: protocol.Entry{Key: "k", Value: "v"}, Left: hour}},
	}, sentSettings{layout: true, eviction: true}},
	{protocol.FindTombstone{Key: "k", Value: "v"}, sentSettings{}},
}

// Each request must survive encoding and parsing. c.sends says whether its command also carries the layout (N, Groups
// and Group) and the failover lag.
func TestEveryFieldOfARequestReachesTheNode(t *testing.T) {
	t.Parallel()
	for _, c := range fullRequests {
		for _, namespace := range []string{"", "shop:"} {
			requests := []protocol.Request{c.typed.Request()}
			rules := protocol.Rules{Guard: true, MaxTTL: hour, N: 3, Groups: 2, Group: 1, Lag: second, Namespace: namespace}
			command, ok := ParseCommand(encode(rules, requests, false))
			if !ok || !reflect.DeepEqual(command.Requests, requests) {
				t.Errorf("%#v arrives as %+v", c.typed, command.Requests)
			}
			require.Equal(t, "namespace", command.Rules.Namespace, namespace)
			require.Equal(t, fmt.Sprint(command.Op, " sends the layout"), protocol.LayoutOf(&command.Rules) == protocol.LayoutOf(&rules), c.sends.layout)
			require.Equal(t, fmt.Sprint(command.Op, " sends the lag"), command.Rules.Lag == second, c.sends.lag)
		}
	}
}

func TestEachRequestOfABatchKeepsItsOwnFields(t *testing.T) {
	t.Parallel()
	for _, batch := range [][]protocol.Request{
		{
			protocol.Resume{Key: "a", Value: "v", OldValue: "o", TTL: second, ProposedToken: 7}.Request(),
			protocol.Resume{Key: "b", Value: "w", OldValue: "p", TTL: second, ProposedToken: 8}.Request(),
		},
		{
			protocol.Expire{Key: "a", Value: "v", Placeholder: "p", PlaceholderTTL: second}.Request(),
			protocol.Expire{Key: "b", Value: "w", Placeholder: "q", PlaceholderTTL: minute}.Request(),
		},
		{
			protocol.Extend{Key: "a", Value: "p", TTL: second, Placeholder: true}.Request(),
			protocol.Extend{Key: "b", Value: "q", TTL: minute, Placeholder: true}.Request(),
		},
	} {
		command, ok := ParseCommand(encode(protocol.Rules{Guard: true, Fencing: true, MaxTTL: hour, N: 3}, batch, false))
		if !ok || !reflect.DeepEqual(command.Requests, batch) {
			t.Errorf("%+v arrives as %+v", batch, command.Requests)
		}
	}
}

// A setting counts as sent if changing it changes the command. The test reuses one Encoder, as a node does when its
// settings change.
func TestEachScriptReceivesTheCurrentSettingsThatItNeeds(t *testing.T) {
	t.Parallel()
	var encoder Encoder
	for _, c := range fullRequests {
		req := c.typed.Request()
		command := func(rules protocol.Rules, eviction EvictionState) []any {
			encoder.Configure(rules, hour, eviction)
			return encoder.Encode([]*protocol.Request{&req}, false, NoReceipt)
		}
		guarded := protocol.Rules{Guard: true}
		plain := command(guarded, NoEviction)
		got := sentSettings{
			layout:   !slices.Equal(plain, command(protocol.Rules{Guard: true, N: 5}, NoEviction)),
			eviction: slices.Contains(command(guarded, MayEvict), "may") && slices.Contains(command(guarded, HasEvicted), "has"),
			lag:      !slices.Equal(plain, command(protocol.Rules{Guard: true, Lag: second}, NoEviction)),
			fencing:  !slices.Equal(plain, command(protocol.Rules{Guard: true, Fencing: true}, NoEviction)),
		}
		require.Equal(t, req.Op.String(), got, c.sends)
		lagWithoutGuard := !slices.Equal(command(protocol.Rules{}, NoEviction), command(protocol.Rules{Lag: second}, NoEviction))
		require.Equal(t, req.Op.String()+" has a lag without the guard", lagWithoutGuard, false)

		inShop := protocol.Rules{Guard: true, MaxTTL: hour, Namespace: "shop:"}
		require.Equal(t, "in another namespace", fmt.Sprint(command(inShop, NoEviction)), fmt.Sprint(encode(inShop, []protocol.Request{req}, false)))
	}
}

func TestCommonCommandsAllocateOnce(t *testing.T) {
	rules := protocol.Rules{Guard: true, Fencing: true, N: 5}
	var encoder Encoder
	for _, req := range []protocol.Request{
		protocol.Acquire{Key: "key", Value: "value", TTL: minute, ProposedToken: 1 << 50, Standing: protocol.Newcomer}.Request(),
		protocol.Acquire{Key: "key", Value: "value", TTL: minute, ProposedToken: 1 << 50, Standing: protocol.Trying}.Request(),
		protocol.Extend{Key: "key", Value: "value", TTL: minute, Token: 1 << 50}.Request(),
		protocol.Release{Key: "key", Value: "value"}.Request(),
	} {
		requests := []*protocol.Request{&req}
		allocations := testing.AllocsPerRun(10, func() {
			encoder.Configure(rules, minute, MayEvict)
			protocol.EnsurePrepared(&req)
			encoder.Encode(requests, false, NoReceipt)
		})
		require.Equal(t, req.Op.String(), allocations, 1)
	}
}

func TestOnlyRequestsThatAgreeInTheSharedArgumentsShareACommand(t *testing.T) {
	t.Parallel()
	acquire := protocol.Acquire{Key: "a", TTL: second}.Request()
	extend := protocol.Extend{Key: "a", TTL: second}.Request()
	placeholder := protocol.Extend{Key: "a", TTL: second, Placeholder: true}.Request()
	resume := protocol.Resume{Key: "a", TTL: second}.Request()
	inspect := protocol.Request{Op: protocol.OpInspect}
	for name, c := range map[string]struct {
		a, b   protocol.Request
		shares bool
	}{
		"another key":       {acquire, protocol.Acquire{Key: "b", TTL: second}.Request(), true},
		"another TTL":       {acquire, protocol.Acquire{TTL: minute}.Request(), false},
		"another standing":  {acquire, protocol.Acquire{TTL: second, Standing: protocol.InTurn}.Request(), false},
		"another operation": {acquire, extend, false},
		"a check":           {extend, protocol.Extend{TTL: second, Check: true}.Request(), false},
		"a placeholder":     {extend, protocol.Extend{TTL: second, Placeholder: true}.Request(), false},
		"any two releases":  {protocol.Release{}.Request(), protocol.Release{RepeatFor: minute}.Request(), true},
		"a guess":           {acquire, protocol.Acquire{TTL: second, SlotCount: 3}.Request(), false},
		"any two expires":   {protocol.Expire{}.Request(), protocol.Expire{PlaceholderTTL: minute, RepeatFor: hour}.Request(), true},
		"two placeholders":  {placeholder, protocol.Extend{TTL: minute, Placeholder: true}.Request(), true},
		"two resumes":       {resume, protocol.Resume{Key: "b", TTL: second}.Request(), true},
		"a longer resume":   {resume, protocol.Resume{Key: "b", TTL: minute}.Request(), false},
		"a one-key script":  {inspect, inspect, false},
	} {
		require.Equal(t, name, CanShareCommand(&c.a, &c.b), c.shares)
	}
}

func TestForeignAndMalformedCommandsAreNotParsed(t *testing.T) {
	t.Parallel()
	source, hash := ScriptOf(protocol.OpRelease)
	_, hashInShop := ScriptWith(protocol.OpRelease, &protocol.Rules{Namespace: "shop:"})
	_, hashOfFence := ScriptOf(protocol.OpFence)
	for name, words := range map[string][]any{
		"another command":        {"fcall", hash, 1, "k", "v", "", ""},
		"another script":         {"evalsha", "0", 1, "k", "1", "", "", "3", "", "", "v", "0", "0", ""},
		"more values than keys":  {"evalsha", hash, 1, "k", "v", "", "w", "", ""},
		"no value":               {"evalsha", hash, 1, "k", ""},
		"too few arguments":      {"evalsha", hashOfFence, 1, "k", "v", ""},
		"no namespace":           {"evalsha", hashInShop, 0},
		"a hash without keys":    {"evalsha", hash, 0},
		"a key that is omitted":  {"eval", source, 1},
		"an argument but no key": {"eval", source, 0, "v"},
	} {
		_, isCommand := ParseCommand(words)
		_, isLoad := ParseLoad(words)
		require.Equal(t, name, isCommand || isLoad, false)
	}
}

func TestExtendManyParsesAsIndividualRenewals(t *testing.T) {
	t.Parallel()
	for _, repair := range []bool{false, true} {
		for _, otherTTL := range []time.Duration{second, minute} {
			extends := []protocol.Extend{{Key: "a", Value: "v", TTL: second}, {Key: "b", Value: "w", TTL: otherTTL}}
			bundle := protocol.ExtendMany{Repair: repair}
			var want []protocol.Request
			for _, extend := range extends {
				extend.Token = 7
				bundle.Extends = append(bundle.Extends, new(extend.Request()))
				extend.Repair = repair
				if !repair {
					extend.Token = 0
				}
				want = append(want, extend.Request())
			}
			command, _ := ParseCommand(encode(protocol.Rules{Fencing: true}, []protocol.Request{bundle.Request()}, false))
			require.Equal(t, "renewals", fmt.Sprint(command.Requests), fmt.Sprint(want))
		}
	}
}

// AskVote builds a read-only script that reports whether a node would vote. The expected words are the key count, epoch
// key, N, eviction state, namespace and an empty last argument. The script must include the witness check, which
// detects restarts without INFO, only if the client uses it.
func TestAskVoteUsesTheGuardOfTheClient(t *testing.T) {
	t.Parallel()
	for _, witness := range []bool{false, true} {
		command := AskVote(&protocol.Rules{Guard: true, Witness: witness, N: 3, Namespace: "shop:"}, MayEvict)
		require.Equal(t, "keys and arguments", fmt.Sprintln(command[2:]...), "1 shop:redlock:epoch 3 may shop: \n")
		require.Equal(t, "the script includes the witness check", strings.Contains(command[1].(string), loadLuaFiles("read-only-witness")), witness)
	}
}
