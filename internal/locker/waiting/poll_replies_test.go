package waiting

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/quorum"
)

// These tests give a Machine replies that the nodes of the world never give, or never in this order.

var (
	heldReply = protocol.Reply{Vote: quorum.Granted, Left: -1}
	freeReply = protocol.Reply{Vote: quorum.Granted, Free: []int{0}}
)

// loneWaiter is a Machine with one call, which is queued for the held lock x. The test supplies the nodes' replies.
type loneWaiter struct {
	*Machine
	call *Call
	now  time.Time
}

func newLoneWaiter(t *testing.T) *loneWaiter {
	t.Helper()
	w := mustSimulate(t, "a holds x, b waits x, 10ms")
	return &loneWaiter{Machine: w.locker("b").machine, call: &w.caller("b").Call, now: w.now}
}

// nextPoll starts the next poll when it is due, and gives it the replies of the first nodes.
func (l *loneWaiter) nextPoll(replies ...protocol.Reply) *Poll {
	if len(l.TakeEffects().Polls) == 0 {
		l.now = l.NextTick()
		l.Tick(l.now)
		l.TakeEffects()
	}
	poll := l.StartPoll(l.now, Topic{Key: "x"})
	for i, reply := range replies {
		l.reply(poll, i, reply)
	}
	return poll
}

func (l *loneWaiter) reply(poll *Poll, i int, reply protocol.Reply) {
	reply.Now = uint64(l.now.UnixMicro())
	l.HandlePollReply(l.now, poll, i, reply)
}

func (l *loneWaiter) hasTurn() bool {
	return slices.ContainsFunc(l.TakeEffects().Wakeups, func(w Wakeup) bool { return w.Reason == Turn })
}

// Node 0 reports a free lock in the first poll, and node 1 in the second. They form a majority only if the report of
// node 0 survives its failure in the second poll. A withdrawn request is one that a slow node skipped because the other
// nodes had already answered.
func TestFailedPollDiscardsNodeViewUnlessWithdrawn(t *testing.T) {
	for err, wantTurn := range map[error]bool{errors.New("no answer"): false, nodeerror.ErrWithdrawn: true} {
		l := newLoneWaiter(t)
		l.nextPoll(freeReply, heldReply, heldReply)
		l.nextPoll(protocol.Reply{Vote: quorum.Unknown, Err: err}, freeReply, heldReply)
		if got := l.hasTurn(); got != wantTurn {
			t.Errorf("after %q, the call has its turn: %v", err, got)
		}
	}
}

func TestLateReplyDoesNotReplaceANewerOne(t *testing.T) {
	l := newLoneWaiter(t)
	old := l.nextPoll(heldReply, heldReply)
	l.nextPoll(heldReply, freeReply, heldReply)
	l.reply(old, 2, freeReply)
	l.nextPoll(heldReply, freeReply)
	if l.hasTurn() {
		t.Error("the call has its turn, although only one node is known to be free")
	}
}

func TestLateReplyDoesNotDecideTheNextPoll(t *testing.T) {
	l := newLoneWaiter(t)
	old := l.nextPoll(heldReply, heldReply)
	l.nextPoll()
	l.reply(old, 2, heldReply)
	l.Depart(l.now, l.call)
	if polls := l.TakeEffects().Polls; len(polls) > 0 {
		t.Error("a poll is requested while another is in flight")
	}
}

func TestNextPollComesWhenAMajorityMayBeFree(t *testing.T) {
	const ms = time.Millisecond
	heldFor := func(left time.Duration) protocol.Reply { return protocol.Reply{Vote: quorum.Granted, Left: left} }
	for want, replies := range map[time.Duration][]protocol.Reply{
		heartbeat: {heldReply, heldReply, heldFor(5 * ms)},
		ms:        {heldFor(0), heldFor(0), heldReply},
		301 * ms:  {freeReply, heldFor(300 * ms), heldFor(500 * ms)},
	} {
		l := newLoneWaiter(t)
		l.nextPoll(replies...)
		if got := l.NextTick().Sub(l.now); got != want {
			t.Errorf("the next poll comes after %v, want %v", got, want)
		}
	}
}

// An entry gets a new value after a handoff of its own value. A node may have missed the removal of the old one.
func TestEntryWithAnEarlierValueOfACallIsRemoved(t *testing.T) {
	l := newLoneWaiter(t)
	stale := protocol.QueueEntry{Waiter: protocol.WaiterName(protocol.Stem(l.call.Values[0])+"previous", ttl)}
	listing := heldReply
	listing.QueueEntries = []protocol.QueueEntry{stale}
	l.nextPoll(listing, heldReply, heldReply)
	if entries := l.nextPoll().Request.QueueEntries; !slices.Contains(entries, stale) {
		t.Errorf("the next poll has the entries %+v", entries)
	}
}

func TestPollThatFindsAKeyForAForgottenCallServesNobody(t *testing.T) {
	l := newLoneWaiter(t)
	found := heldReply
	found.Handed = []protocol.Entry{{Key: "x", Value: lockerID("b") + "of a call that has long gone"}}
	l.nextPoll(found, found, found)
	if got := l.NextTick().Sub(l.now); got != heartbeat {
		t.Errorf("the Machine wants to act after %v", got)
	}
}

func TestOfferOfAnUnknownKeyMakesTheNodesOfferAgain(t *testing.T) {
	l := newLoneWaiter(t)
	offeredAt := l.now
	l.HandleMessage(l.now, 0, protocol.Message{Kind: protocol.MessageFree, Key: "{x}", Value: l.call.Values[0], At: uint64(l.now.UnixMicro())})
	if poll := l.nextPoll(); !poll.Request.Wake || !l.now.Equal(offeredAt) {
		t.Errorf("the next poll comes after %v, and wakes others: %v", l.now.Sub(offeredAt), poll.Request.Wake)
	}
}

// Node 1, or nodes 1 and 2 ("12"), are catching up, or all nodes are in quarantine. Locker b must still poll only once
// per heartbeat.
func TestShortHeartbeatDoesNotFloodRecoveringNodes(t *testing.T) {
	for _, fault := range []string{"b behind 1", "b behind 12", "b quarantined 5s"} {
		t.Run(fault, func(t *testing.T) {
			w := mustSimulate(t, "a holds x, b waits x, 10ms, "+fault)
			w.locker("b").machine.cfg.Heartbeat = 48 * time.Millisecond
			if err := w.runActions("3s"); err != nil {
				t.Fatal(err)
			}
			// Each poll takes 2 ms, and is followed by a pause of one heartbeat.
			w.assertWantLine(scenario.NewStep(t, t.Name(), "b polls x from=2s by=3s times=20..21"))
		})
	}
}

// Each kind of call arrives and leaves every 5 ms during an outage. Nodes that are catching up are polled every
// 100 ms.
func TestCallsDoNotShortenTheBackoffWithoutAQuorum(t *testing.T) {
	for _, request := range []string{"x", "x shared", "x Fair", "x+y", "p/1"} {
		t.Run(request, func(t *testing.T) {
			topic, _, _ := strings.Cut(strings.TrimSuffix(request, "+y"), " ")
			actions := []string{fmt.Sprintf("z seizes %s 9s, b0 waits %s, 10ms, b behind 12, 3s", topic, request)}
			for n := 1; n <= 200; n++ {
				actions = append(actions, fmt.Sprintf("b%d waits %s wait=222ms, 5ms", n, request))
			}
			name, _, _ := strings.Cut(topic, "/")
			mustSimulate(t, strings.Join(actions, ", "), fmt.Sprintf("b polls %s from=3010ms times=4..11", name))
		})
	}
}

// Node 1 reports a long quarantine in a poll that fails only after the last call has left. Node 2 then recovers.
func TestQuarantineOfOneNodeDoesNotProlongTheBackoff(t *testing.T) {
	for quitAfter := 1500; quitAfter < 1900; quitAfter += 40 {
		outage := fmt.Sprintf("z seizes x 1s, b1 waits x, 100ms, b quarantined 60s 1, b cut 2, %dms, b1 quits", quitAfter)
		mustSimulate(t, outage+", 500ms, b well 2, 500ms, b2 waits x, 300ms", "acquired b2")
	}
}

// The nodes recover at different points of the backoff, which has grown to 250 ms.
func TestCallWithAShortDeadlineIsServedAfterAnOutage(t *testing.T) {
	for outage := 3000; outage < 3250; outage += 50 {
		actions := fmt.Sprintf("z seizes p/2 1s 123 0-1, b1 waits p/2, 10ms, b cut 12, %dms, b well", outage)
		mustSimulate(t, actions+", b2 waits p/2 wait=200ms, 200ms", "b2 acquires")
	}
}
