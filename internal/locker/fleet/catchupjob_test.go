package fleet

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
)

// In these tests node 0 catches up after its quarantine. The Admin reads the other nodes, and then sends node 0 a
// CatchUp request with a floor for its fencing tokens and the TTL limits.

var behind = protocol.Reply{Vote: quorum.Unknown, Sent: true, Behind: true, Err: nodeerror.ErrCatchingUp}

func newFleetWithNodeBehind(size int) *stubFleet {
	f := newVotingFleet(size)
	f.nodes[0].endQuarantine()
	return f
}

// catchUpCase is a state of the fleet, and the CatchUp that follows from it.
type catchUpCase struct {
	size   int
	change func(nodes []*stubNode)
	// delay is the time until the CatchUp is sent, and floorAhead how far its floor is ahead of that time.
	delay, floorAhead     time.Duration
	maxTTL, minQuarantine time.Duration
	// warning is a part of the error of NodeSettled, or empty if there is none.
	warning string
}

var catchUpCases = map[string]catchUpCase{
	"the highest counter of the voters": {
		size: 3, change: func(n []*stubNode) { n[1].mark.TokenBound = microsFromNow(time.Second) },
		floorAhead: time.Second, maxTTL: quarantine, minQuarantine: quarantine,
	},
	"the latest clock": {
		size: 3, change: func(n []*stubNode) { n[1].clockAhead = time.Hour },
		floorAhead: time.Hour, maxTTL: quarantine, minQuarantine: quarantine,
	},
	"the TTLs of voters only": {
		size: 5, change: func(n []*stubNode) {
			n[1].mark.MaxTTL = time.Minute
			n[2].mark.LongestTTL = 2 * time.Minute
			n[3].mark = protocol.EpochStatus{MaxTTL: time.Hour, LongestTTL: time.Hour}
		},
		maxTTL: time.Minute, minQuarantine: 2 * time.Minute,
	},
	"too few voters": {
		size: 3, change: func(n []*stubNode) { n[1].mark = protocol.EpochStatus{MaxTTL: time.Hour, LongestTTL: 2 * time.Hour} },
		floorAhead: time.Minute, maxTTL: quarantine, minQuarantine: 2 * time.Hour,
		warning: "1 of the other nodes are known to have retained their fencing tokens (2 required)",
	},
	"no voter": {
		size: 2, change: func(n []*stubNode) { n[1].mark = protocol.EpochStatus{MaxTTL: time.Hour} },
		floorAhead: time.Minute, maxTTL: time.Hour, minQuarantine: quarantine,
		warning: "0 of the other nodes are known",
	},
	"an unresponsive node is waited for": {
		size: 3, change: func(n []*stubNode) { n[1].failure = &timedOut },
		delay: time.Second, floorAhead: time.Minute, maxTTL: quarantine, minQuarantine: quarantine,
		warning: "1 of the other nodes could be queried for their fencing tokens",
	},
	"a node that denies the request counts as reached": {
		size: 2, change: func(n []*stubNode) { n[1].failure = &denied },
		delay: time.Second, floorAhead: time.Minute, maxTTL: quarantine, minQuarantine: quarantine,
		warning: "0 of the other nodes could be queried",
	},
	"a single node with a counter just beyond the lead": {
		size: 1, change: func(n []*stubNode) {
			n[0].mark.TokenBound = microsFromNow(time.Minute + time.Second)
			n[0].mark.LongestTTL = time.Hour
		},
		floorAhead: time.Minute + 2*time.Second, maxTTL: quarantine, minQuarantine: time.Hour,
	},
}

// Node 0 has finished its quarantine. The catch-up reads the other nodes, and sends node 0 one CatchUp request, which
// lets it vote again. Each case sets the nodes' counters, clocks or TTLs, and gives the fencing token floor and the TTL
// limits that the request must carry.
func TestCatchUpDerivesItsRequestFromOtherNodes(t *testing.T) {
	for name, c := range catchUpCases {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newFleetWithNodeBehind(c.size)
			c.change(f.nodes)
			began := time.Now()
			<-f.CatchUp(0)
			require.Equal(t, "delay", time.Since(began), c.delay)
			wanted := protocol.CatchUp{
				Floor:            microsFromNow(c.floorAhead),
				SurveyedAt:       microsFromNow(0),
				SurveyedMaxTTL:   quarantine,
				MaxTTL:           c.maxTTL,
				MinQuarantine:    c.minQuarantine,
				ClientUnixMillis: uint64(time.Now().UnixMilli()),
			}
			if c.warning != "" {
				wanted.Grace = extraWaitIfTooFewVoters
			}
			require.Equal(t, "catch-up requests", f.countReceived(protocol.OpCatchUp), 1)
			require.Equal(t, "request", protocol.ParametersOf[protocol.CatchUp](&f.nodes[0].received(protocol.OpCatchUp)[0]), wanted)
			require.Equal(t, "next proposal", f.tokens.Propose(), wanted.Floor+1)
			require.Equal(t, "events", len(f.events), 1)
			e := f.events[0]
			require.Equal(t, "event", fmt.Sprint(e.Kind, e.Node, e.Token), fmt.Sprint(event.NodeSettled, "node0", wanted.Floor))
			require.Equal(t, "it warns", e.Err != nil, c.warning != "")
			require.Contains(t, fmt.Sprint(e.Err), c.warning)
		})
	}
}

// requests counts the CatchUp requests, which ask node 0 to vote again. If too few other nodes vote, a refused CatchUp
// is retried for an extra period (the grace).
func TestCatchUpThatCannotSucceedEndsInTime(t *testing.T) {
	refuseWithTooFewVoters := func(f *stubFleet) {
		f.nodes[0].replyByOp[protocol.OpCatchUp] = refused
		f.nodes[1].endQuarantine()
	}
	for name, c := range map[string]struct {
		change   func(f *stubFleet)
		requests int
		lasts    time.Duration
	}{
		"the node is unresponsive": {func(f *stubFleet) { f.nodes[0].failure = &timedOut }, 0, 0},
		"the quarantine continues": {func(f *stubFleet) { f.nodes[0].replyByOp[protocol.OpCatchUp] = refused }, 1, 0},
		"the quarantine continues, with long locks": {func(f *stubFleet) {
			f.nodes[0].replyByOp[protocol.OpCatchUp] = refused
			f.nodes[1].addLongLock("k", time.Hour)
		}, 1, 0},
		"the catch-up request after a copy is refused": {func(f *stubFleet) {
			f.nodes[1].addLongLock("k", time.Hour)
			f.beforeReply = func(n *stubNode, req protocol.Request) {
				if req.Op == protocol.OpCopyLongLocks {
					n.replyByOp[protocol.OpCatchUp] = refused
				}
			}
		}, 2, 0},
		"the catch-up request is lost": {func(f *stubFleet) {
			f.nodes[0].replyByOp[protocol.OpCatchUp] = timedOut
			f.nodes[1].endQuarantine()
		}, 1, 0},
		"another client came first": {func(f *stubFleet) {
			f.nodes[0].startVoting()
			f.nodes[1].endQuarantine()
		}, 0, 0},
		"the client reaches no majority": {func(f *stubFleet) {
			f.nodes[1].failure = &timedOut
			f.nodes[2].failure = &handshakeFailed
		}, 0, 0},
		"the grace never ends": {refuseWithTooFewVoters, 10, 2250 * time.Millisecond},
		"the Locker is closed during the grace": {func(f *stubFleet) {
			refuseWithTooFewVoters(f)
			time.AfterFunc(time.Millisecond, func() { close(f.closing) })
		}, 1, time.Millisecond},
		"the Locker has stopped renewing": {func(f *stubFleet) { f.StopCatchUps() }, 0, 0},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newFleetWithNodeBehind(3)
			c.change(f)
			began := time.Now()
			f.CatchUp(0)
			f.Wait()
			require.Equal(t, "time taken", time.Since(began), c.lasts)
			require.Equal(t, "catch-up requests", f.countReceived(protocol.OpCatchUp), c.requests)
			require.Equal(t, "events", len(f.events), 0)
		})
	}
}

// One job sends the node two requests: a Survey to read its state, and a CatchUp to let it vote. A call after the job
// has finished starts a new one.
func TestConcurrentCatchUpsOfANodeShareOneJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(3)
		f.beforeReply = func(*stubNode, protocol.Request) { time.Sleep(time.Millisecond) }
		require.Equal(t, "the second job", f.CatchUp(0), f.CatchUp(0))
		f.Wait()
		require.Equal(t, "requests to the node", len(f.nodes[0].requests), 2)
		<-f.CatchUp(0)
		require.Equal(t, "catch-up requests", f.countReceived(protocol.OpCatchUp), 2)
	})
}

func TestAttemptIsRepeatedOnlyIfCatchingUpBringsAMajority(t *testing.T) {
	abstains := func(err error) protocol.Reply { return protocol.Reply{Vote: quorum.Unknown, Err: err} }
	for name, c := range map[string]struct {
		replies  []protocol.Reply
		repeats  bool
		requests int
	}{
		"a node is behind":         {[]protocol.Reply{behind, granted, timedOut}, true, 1},
		"a node was not asked":     {[]protocol.Reply{behind, abstains(nodeerror.ErrWithdrawn), refused}, true, 1},
		"a master is unconfirmed":  {[]protocol.Reply{abstains(nodeerror.ErrReplicaUnconfirmed), granted, timedOut}, true, 0},
		"a node gets its epoch":    {[]protocol.Reply{abstains(nodeerror.ErrNoValidEpoch), granted, timedOut}, true, 0},
		"the others are too few":   {[]protocol.Reply{behind, refused, timedOut}, false, 0},
		"no node has to catch up":  {[]protocol.Reply{abstains(nodeerror.ErrWithdrawn), granted, timedOut}, false, 0},
		"a quarantine is not over": {[]protocol.Reply{abstains(nodeerror.ErrQuarantine), granted, timedOut}, false, 0},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newFleetWithNodeBehind(3)
			require.Equal(t, "repeats", f.AwaitCatchUp(t.Context(), f.group.TallyOf(c.replies), nil), c.repeats)
			require.Equal(t, "catch-up requests", f.countReceived(protocol.OpCatchUp), c.requests)
		})
	}
}

func TestTheWaitForACatchUpEndsWithItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(1)
		f.beforeReply = func(*stubNode, protocol.Request) { time.Sleep(time.Second) }
		tally := f.group.TallyOf([]protocol.Reply{behind})
		require.Equal(t, "repeats", f.AwaitCatchUp(t.Context(), tally, time.After(time.Millisecond)), false)
		f.Wait()
	})
}

// If the long locks cannot be copied, node 0 must wait until they expire. A persistent cause appears in the node's
// error and once in the log. A transient cause appears only in the log.
func TestPersistentWaitForLongLocksIsExplainedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		change func(nodes []*stubNode)
		// wantText is a part of the explanation, or empty if there is none.
		wantText string
		// wantLog is a part of the only line in the log, or empty if there is none.
		wantLog string
	}{
		"an unresponsive node":  {func(n []*stubNode) { n[2].failure = &timedOut }, "run redlock init --force", "cannot copy"},
		"a forbidden list":      {func(n []*stubNode) { n[1].replyByOp[protocol.OpReadLongLocks] = denied }, "all lock keys", "cannot copy"},
		"a lost page":           {func(n []*stubNode) { n[1].replyByOp[protocol.OpReadLongLocks] = timedOut }, "", "node1: " + nodeerror.ErrTimeout.Error()},
		"another client's turn": {func(n []*stubNode) { n[0].replyByOp[protocol.OpCopyLongLocks] = refused }, "", ""},
		"an unresponsive node during the quarantine": {func(n []*stubNode) {
			n[0].state = protocol.StateEpoch
			n[2].failure = &timedOut
		}, "", ""},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newFleetWithNodeBehind(3)
			f.nodes[1].addLongLock("k", time.Hour)
			f.beforeReply = func(n *stubNode, req protocol.Request) {
				n.replyByOp[protocol.OpCatchUp] = granted
				if req.Op == protocol.OpCatchUp && protocol.ParametersOf[protocol.CatchUp](&req).LongLockStep == protocol.WaitOutLongLocks {
					n.replyByOp[protocol.OpCatchUp] = refused
				}
			}
			c.change(f.nodes)
			<-f.CatchUp(0)
			err := f.group.TallyOf([]protocol.Reply{behind, granted, granted}).NodeErrors()[0]
			requireErrorIsAndContains(t, err, nodeerror.ErrCatchingUp, c.wantText)
			require.Equal(t, "explained", nodeerror.IsWaitingOutLongLocks(err), c.wantText != "")
			require.Equal(t, "offers --force", strings.Contains(err.Error(), "--force"), strings.Contains(c.wantText, "--force"))
			require.Equal(t, "lines in the log", strings.Count(f.log.String(), "\n"), min(len(c.wantLog), 1))
			require.Equal(t, "the log has the cause", strings.Contains(f.log.String(), c.wantLog), true)
			require.Equal(t, "events", len(f.events), 0)
		})
	}
}

func TestCatchUpRetriesLessOftenWhenMoreNodesAreBehind(t *testing.T) {
	for size, wantPause := range map[int]time.Duration{3: 150 * time.Millisecond, 7: 250 * time.Millisecond} {
		runInVirtualTime(t, fmt.Sprint(size, " nodes"), func(t *testing.T) {
			f := newVotingFleet(size)
			f.group.Settings.NodeTimeout = 10 * time.Millisecond
			for _, n := range f.nodes {
				n.endQuarantine()
			}
			f.nodes[0].replyByOp[protocol.OpCatchUp] = refused
			var sentAt []time.Time
			f.beforeReply = func(_ *stubNode, req protocol.Request) {
				if req.Op == protocol.OpCatchUp {
					sentAt = append(sentAt, time.Now())
				}
			}
			<-f.CatchUp(0)
			require.Equal(t, "pause", sentAt[1].Sub(sentAt[0]), wantPause)
		})
	}
}
