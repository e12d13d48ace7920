package acquire

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// These tests show what a call concludes from the replies of the nodes.

var (
	pending     = protocol.Reply{Vote: quorum.Pending}
	granted     = protocol.Reply{Vote: quorum.Granted}
	down        = failure(errors.New("connection refused"))
	quarantined = failure(nodeerror.ErrQuarantine)
)

func failure(err error) protocol.Reply { return protocol.Reply{Vote: quorum.Unknown, Err: err} }

// refusedByFreshKey is a refusal because of a key that was just set, possibly by a competing attempt.
func refusedByFreshKey(value string) protocol.Reply {
	return protocol.Reply{Vote: quorum.Refused, Holder: value, Left: ttl}
}

// refusedByOldKey is a refusal because of a key that is old enough to belong to a held lock.
func refusedByOldKey(value string) protocol.Reply {
	return protocol.Reply{Vote: quorum.Refused, Holder: value, Left: ttl / 2}
}

func tallyOf(replies ...protocol.Reply) broadcast.Tally {
	group := broadcast.Group{Nodes: make([]nodeapi.Node, len(replies))}
	return group.TallyOf(replies)
}

// heldRefusal returns the refusal of a round that was lost to other clients.
func heldRefusal(replies ...protocol.Reply) *claim.Refusal {
	t := tallyOf(replies...)
	t.Outcome = quorum.Held
	return &claim.Refusal{Err: errs.ErrHeld, Tally: t}
}

func TestQuarantineIsBlamedOnlyIfItsEndWouldMakeAMajority(t *testing.T) {
	behind := protocol.Reply{Vote: quorum.Unknown, Behind: true}
	withoutReplica := failure(errors.Join(nodeerror.ErrQuarantine, nodeerror.ErrReplicaMissing))
	tests := []struct {
		name    string
		replies []protocol.Reply
		want    bool
	}{
		{"a majority is in quarantine", []protocol.Reply{quarantined, quarantined, down}, true},
		{"one node is in quarantine, and another votes", []protocol.Reply{quarantined, granted, down}, true},
		{"a node is catching up", []protocol.Reply{behind, granted, down}, true},
		{"a withdrawn request is no failure", []protocol.Reply{quarantined, failure(nodeerror.ErrWithdrawn), down}, true},
		{"a majority is down", []protocol.Reply{quarantined, down, down}, false},
		{"no node is in quarantine", []protocol.Reply{granted, pending, down}, false},
		{"other clients may have found new masters", []protocol.Reply{quarantined, withoutReplica, withoutReplica}, false},
	}
	for _, test := range tests {
		if got := isDueToQuarantine(tallyOf(test.replies...)); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

// TryLock with WaitForNodes retries only if the attempt failed because too few nodes voted.
func TestLacksOnlyVotes(t *testing.T) {
	tests := []struct {
		name    string
		refusal *claim.Refusal
		want    bool
	}{
		{"too few nodes vote", &claim.Refusal{Err: errs.ErrNoQuorum}, true},
		{"the only voting node has a fresh key", heldRefusal(refusedByFreshKey("a"), down, down), true},
		{"the only voting node has an old key", heldRefusal(refusedByOldKey("a"), down, down), false},
		{"a majority has fresh keys", heldRefusal(refusedByFreshKey("a"), refusedByFreshKey("b"), down), false},
		{"the Locker is overloaded", &claim.Refusal{Err: errOverloaded}, false},
		{"no permit is free", &claim.Refusal{Err: errs.ErrHeld}, false},
	}
	for _, test := range tests {
		if got := callWith(settings.Lock{}).lacksOnlyVotes(test.refusal); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

// TryLock must distinguish a held lock (true) from a tie, in which concurrent clients split the votes and none has a
// majority (false).
func TestLostToHolder(t *testing.T) {
	tests := []struct {
		name    string
		replies []protocol.Reply
		want    bool
	}{
		{"three clients have a vote each", []protocol.Reply{granted, refusedByFreshKey("a"), refusedByFreshKey("b")}, false},
		{"another client has a majority", []protocol.Reply{granted, refusedByFreshKey("a"), refusedByFreshKey("a")}, true},
		{"an old key may have a majority with the node that is down", []protocol.Reply{refusedByOldKey("a"), down, granted}, true},
		{"a stale key remains during a tie", []protocol.Reply{refusedByOldKey("a"), refusedByFreshKey("b"), granted}, false},
		{"the call's own grant may still come", []protocol.Reply{refusedByOldKey("a"), refusedByFreshKey("b"), pending}, false},
		{"too few vote, and none names a holder", []protocol.Reply{refusedByFreshKey("a"), down, down}, false},
	}
	for _, test := range tests {
		if got := callWith(settings.Lock{}).lostToHolder(heldRefusal(test.replies...)); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

// A key may belong to a competing attempt if it seems at most one node timeout old, judging by the call's own TTL.
// Another library's key does not count if it outlasts both that TTL and the MaxTTL.
func TestIsFresh(t *testing.T) {
	ofThisLibrary := strings.Repeat("v", protocol.StemLength+protocol.SuffixLength)
	tests := []struct {
		holder    string
		ttl, left time.Duration
		want      bool
	}{
		{"foreign", ttl, ttl - nodeTimeout, true},
		{"foreign", ttl, ttl - nodeTimeout - 1, false},
		{"foreign", ttl, maxTTL, true},
		{"foreign", ttl, maxTTL + 1, false},
		{"foreign", time.Hour, time.Hour, true},
		{ofThisLibrary, ttl, time.Hour, true},
		{protocol.ReadersMarker, ttl, time.Hour, true},
	}
	for _, test := range tests {
		reply := protocol.Reply{Holder: test.holder, Left: test.left}
		if got := callWith(settings.Lock{TTL: test.ttl}).isFresh(&reply); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

// Multi-locks that split the votes must agree on the key that breaks the tie. If no refusal names a key, a call uses
// the key of its own request.
func TestContestedKeyIsSmallestRefusedKey(t *testing.T) {
	taken := func(key string) protocol.Reply { return protocol.Reply{Vote: quorum.Refused, Key: key} }
	for want, replies := range map[string][]protocol.Reply{
		"b":   {taken("c"), taken("b"), taken(""), taken("d"), {Vote: quorum.Granted, Key: "a"}},
		"own": {taken(""), granted, down},
	} {
		refusal := heldRefusal(replies...)
		refusal.Bid = new(claim.Bid)
		refusal.Bid.Request.Key = "own"
		if got := contestedKey(refusal); got != want {
			t.Errorf("the tie is about %q, want %q", got, want)
		}
	}
}

// namedNode has a display name and an address, and implements nothing else.
type namedNode struct {
	nodeapi.Node
	name, addr string
}

func (n namedNode) Addr() string            { return n.name }
func (n namedNode) Endpoint() (string, int) { return n.addr, 0 }

// Two clients list the same nodes in opposite orders and under different names.
func TestAllClientsLetTheSameNodeBreakATie(t *testing.T) {
	addrs := []string{"a:6379", "b:6379", "c:6379"}
	var listed, reversed []nodeapi.Node
	for _, addr := range addrs {
		listed = append(listed, namedNode{name: addr, addr: addr})
		reversed = slices.Insert(reversed, 0, nodeapi.Node(namedNode{name: "my node", addr: addr}))
	}
	chosen := make(map[int]bool)
	for key := range strings.SplitSeq("a b c d e f g h i j k l", " ") {
		i := tieBreakingNode(listed, []int{0, 1, 2}, key)
		chosen[i] = true
		if other := tieBreakingNode(reversed, []int{0, 1, 2}, key); other != 2-i {
			t.Errorf("for %q, one client asks %s and another %s", key, addrs[i], addrs[2-other])
		}
	}
	if len(chosen) == 1 {
		t.Error("one node breaks the ties of all names")
	}
}

// Each reply lists the free slots of a semaphore. The result is decided once pending replies cannot change whether
// enough slots are free on a majority.
func TestReadListingIsDecidedAsEarlyAsPossible(t *testing.T) {
	free := func(slots ...int) protocol.Reply { return protocol.Reply{Vote: quorum.Granted, Free: slots} }
	full := protocol.Reply{Vote: quorum.Refused}
	tests := []struct {
		name    string
		replies []protocol.Reply
		wanted  int
		want    bool
	}{
		{"enough is free on a majority", []protocol.Reply{free(1, 2), free(1, 2), pending}, 2, true},
		{"the last node may supply the missing slot", []protocol.Reply{free(1, 2), free(1), pending}, 2, false},
		{"the last node cannot supply enough slots", []protocol.Reply{free(1, 2), free(1), pending}, 3, true},
		{"a majority has nothing", []protocol.Reply{full, free(), pending}, 1, true},
		{"no majority has voted yet", []protocol.Reply{full, down, pending}, 1, false},
		{"all have answered", []protocol.Reply{free(1), down, down}, 1, true},
	}
	for _, test := range tests {
		if _, got := readListing(tallyOf(test.replies...), test.wanted); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}
