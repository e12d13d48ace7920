package broadcast

import (
	"cmp"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// Broadcast is one request to all nodes, together with their replies.
//
// The methods TrackCompletion, HoldAdmission, DropPlainGrants, ExcuseDataLoss, IgnoreDataLoss, LimitStallTimeout,
// WaitForMajority and SenderWillWait configure the broadcast. They must be called before it is sent.
type Broadcast struct {
	// Request is what each node gets. It must not change once it is sent, because the nodes share it.
	Request protocol.Request

	// Start is a time before the first request was sent, on the Locker's clock. Validity counts from Start.
	Start time.Time

	// SuspendedAtStart is the total time that the machine had been suspended when the broadcast was made.
	SuspendedAtStart time.Duration

	group *Group

	// decided and complete are the channels that the methods of the same names return.
	decided  chan struct{}
	complete chan struct{}

	// countsAgainstAdmissionLimit is true if the broadcast counts against the limit on broadcasts in flight until it is
	// decided. dropsPlainGrants is set by DropPlainGrants.
	countsAgainstAdmissionLimit bool
	dropsPlainGrants            bool

	// excusesDataLoss is set by ExcuseDataLoss.
	excusesDataLoss bool

	// ignoresDataLoss is set by IgnoreDataLoss.
	ignoresDataLoss bool

	// waitsForMajority is set by WaitForMajority.
	waitsForMajority bool

	// stallTimeout lets the requests wait for silent nodes until a majority has voted, or the outcome is known (R7).
	stallTimeout protocol.StallTimeout

	// mu guards the fields below. A broadcast about a lock shares the mutex of that lock's claim.Claim.
	mu    *sync.Mutex
	round quorum.Round

	// lacksVotes is true until needsMoreVotesLocked first returns false.
	lacksVotes bool

	// majorityVoted is nil until MajorityVoted is called, because few senders need it.
	majorityVoted chan struct{}

	// replies has the reply of each node. It is nil until the first reply that has to be kept.
	replies []protocol.Reply

	// repliesOutstanding counts the nodes that have not replied yet.
	repliesOutstanding int
}

// Init prepares a Broadcast that is embedded in another struct, which saves an allocation.
func (b *Broadcast) Init(g *Group, req protocol.Request, start time.Time, mu *sync.Mutex) {
	// Votes are always judged against a validity. So a request without a TTL of its own gets the Locker's.
	req.TTL = cmp.Or(req.TTL, g.Settings.TTL)
	b.Request = req
	b.Start = start
	b.SuspendedAtStart = g.Clock.Suspended()
	b.group = g
	b.decided = make(chan struct{})
	b.Request.Decided = b.decided
	if s := g.Settings; s.StallTimeout > 0 {
		b.stallTimeout.Limit = min(s.StallTimeout, s.LongestStall(req.TTL))
		b.Request.StallTimeout = &b.stallTimeout
	}
	b.mu = mu
	b.lacksVotes = true
	b.repliesOutstanding = g.Size()
	b.round = *quorum.NewRound(g.Size(), start, req.TTL, g.Settings.Drift(req.TTL))
	switch req.Op {
	case protocol.OpExtend, protocol.OpRelease, protocol.OpHandoff, protocol.OpExpire, protocol.OpResume:
		// These requests are about an existing lock. Their votes are counted until it is certain whether the lock
		// is lost.
		b.round.Certain = true
	}
}

// New makes a broadcast whose validity counts from start, and whose state is guarded by mu.
func (g *Group) New(req protocol.Request, start time.Time, mu *sync.Mutex) *Broadcast {
	b := new(Broadcast)
	b.Init(g, req, start, mu)
	return b
}

// NewGather makes a broadcast for a caller that wants the replies of all nodes, and so waits for Complete.
func (g *Group) NewGather(req protocol.Request) *Broadcast {
	b := g.New(req, g.Clock.Now(), new(sync.Mutex))
	b.TrackCompletion(make(chan struct{}))
	return b
}

// TrackCompletion makes the broadcast close the given channel when every node has replied.
func (b *Broadcast) TrackCompletion(complete chan struct{}) { b.complete = complete }

// HoldAdmission records that the broadcast counts against the limit on broadcasts in flight. The broadcast frees
// its share of that limit when it is decided.
func (b *Broadcast) HoldAdmission() { b.countsAgainstAdmissionLimit = true }

// DropPlainGrants makes the broadcast store only votes, not whole replies, as long as every reply is a grant or
// follows the win and was withdrawn. That saves an allocation in the common case. The sender must read what it needs from each grant as it arrives.
func (b *Broadcast) DropPlainGrants() { b.dropsPlainGrants = true }

// ExcuseDataLoss excuses the refusals of nodes that have lost their data; see [quorum.Round.ReplyExcused].
func (b *Broadcast) ExcuseDataLoss() { b.excusesDataLoss = true }

// IgnoreDataLoss goes further than ExcuseDataLoss: those refusals count as if the nodes had not answered.
func (b *Broadcast) IgnoreDataLoss() { b.ignoresDataLoss = true }

// LimitStallTimeout keeps the requests from waiting longer than limit for a silent node. They still get the node
// timeout.
func (b *Broadcast) LimitStallTimeout(limit time.Duration) {
	b.stallTimeout.Limit = min(b.stallTimeout.Limit, limit)
}

// WaitForMajority makes the requests wait out a stall until a majority has voted or no longer can, even if the round is
// already lost. It is for a sender that needs a majority of replies, whether they are grants or refusals.
func (b *Broadcast) WaitForMajority() { b.waitsForMajority = true }

// StallTimeout returns the timeout that lets the requests outlast the node timeout. A request that is sent in place of
// b.Request needs it too. A sender that no longer waits for the outcome may end it.
func (b *Broadcast) StallTimeout() *protocol.StallTimeout { return &b.stallTimeout }

// SenderWillWait says that the goroutine which sends the broadcast will wait for its decision next. Sending may then
// block for a few milliseconds, because the goroutine may do the round trip itself (R7). That needs a single node, since it
// would otherwise wait for one node after the other.
func (b *Broadcast) SenderWillWait() {
	if b.group.Size() == 1 {
		b.Request.AllowsDirectSend = true
	}
}

// Decided returns a channel that is closed when the outcome is known.
func (b *Broadcast) Decided() <-chan struct{} { return b.decided }

// MajorityVoted returns a channel that is closed when a majority of the nodes has granted or refused, or when the
// remaining votes no longer matter.
func (b *Broadcast) MajorityVoted() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.majorityVoted == nil {
		b.majorityVoted = make(chan struct{})
		if !b.lacksVotes {
			close(b.majorityVoted)
		}
	}
	return b.majorityVoted
}

// Complete returns a channel that is closed when every node has replied. It needs TrackCompletion.
func (b *Broadcast) Complete() <-chan struct{} { return b.complete }

// ReplyHandlerFunc lets a function be a [protocol.ReplyHandler].
type ReplyHandlerFunc func(i int, reply protocol.Reply)

// HandleReply calls f.
func (f ReplyHandlerFunc) HandleReply(i int, reply protocol.Reply) { f(i, reply) }

// Send sends the request to every node, and records the replies.
func (b *Broadcast) Send() { b.SendWith(Delivery{}) }

// Delivery changes how a broadcast is sent. The zero Delivery changes nothing.
type Delivery struct {
	// Handler, if set, receives the replies in place of the broadcast. It must record each of them there.
	Handler protocol.ReplyHandler

	// KnownVotes, if set, has a vote for each node. A node whose vote is not Pending is not asked, and
	// is treated as if it had replied with that vote.
	KnownVotes []quorum.Vote

	// Repairs says which nodes are to set the value again if they do not have it.
	Repairs quorum.Bid
}

// SendWith is like Send, with the changes that d describes.
func (b *Broadcast) SendWith(d Delivery) {
	b.Dispatch(cmp.Or[protocol.ReplyHandler](d.Handler, b), d.KnownVotes, d.Repairs)
}

// Dispatch is SendWith with the fields of a Delivery as separate arguments. handler must not be nil.
//
// Dispatch saves an allocation, because knownVotes can stay on the caller's stack. In a Delivery the slice
// would escape to the heap together with the handler.
func (b *Broadcast) Dispatch(handler protocol.ReplyHandler, knownVotes []quorum.Vote, repairs quorum.Bid) {
	now := time.Now()
	for i, n := range b.group.Nodes {
		switch {
		case knownVotes != nil && knownVotes[i] != quorum.Pending:
			handler.HandleReply(i, protocol.Reply{Vote: knownVotes[i], Sent: true})
		case b.Request.Repair == repairs.Repairs(i):
			n.SendShared(&b.Request, now, handler, i)
		default:
			b.SendTo(i, handler, repairs.Repairs(i))
		}
	}
}

// SendTo sends the request to node i alone. repair says whether that node is to set a missing value again.
func (b *Broadcast) SendTo(i int, handler protocol.ReplyHandler, repair bool) {
	req := b.Request
	req.Repair = repair
	b.group.Nodes[i].Send(req, func(reply protocol.Reply) { handler.HandleReply(i, reply) })
}

// Progress says how one reply has advanced its broadcast.
type Progress struct {
	// Decided is true for the reply that has decided the outcome.
	Decided bool

	// Complete is true for the last reply.
	Complete bool
}

// HandleReply records the reply of node i, which makes a Broadcast its own default ReplyHandler.
func (b *Broadcast) HandleReply(i int, reply protocol.Reply) { b.Record(i, reply) }

// Record records the reply of node i. Each node must reply exactly once.
func (b *Broadcast) Record(i int, reply protocol.Reply) Progress {
	b.mu.Lock()
	progress := b.RecordLocked(i, &reply, b.group.Clock.Now)
	b.mu.Unlock()
	if progress.Decided {
		b.ReportDecision()
	}
	return progress
}

// RecordLocked is Record for a ReplyHandler that already holds the mutex, because it updates its own state in the
// same step. If the reply decides the outcome, the handler must call ReportDecision after unlocking.
//
// now returns a time at which the reply had arrived. It is called only while the outcome is open, since reading the clock
// costs as much as the rest.
func (b *Broadcast) RecordLocked(i int, reply *protocol.Reply, now func() time.Time) Progress {
	if b.replies == nil && !b.mayDropLocked(reply) {
		b.replies = make([]protocol.Reply, b.group.Size())
	}
	if b.replies != nil {
		b.replies[i] = *reply
	}
	b.repliesOutstanding--
	progress := Progress{
		Decided:  b.countVoteLocked(i, reply, now).Decided,
		Complete: b.repliesOutstanding == 0,
	}
	if progress.Complete && b.complete != nil {
		close(b.complete)
	}
	if progress.Decided {
		close(b.decided)
	}
	if b.lacksVotes && !b.needsMoreVotesLocked() {
		b.lacksVotes = false
		b.stallTimeout.End()
		if b.majorityVoted != nil {
			close(b.majorityVoted)
		}
	}
	return progress
}

// mayDropLocked reports whether only the vote of a reply has to be stored. A request that was withdrawn after the round
// was won says nothing about its node, and a busy Locker has many of those.
func (b *Broadcast) mayDropLocked(reply *protocol.Reply) bool {
	isNeedless := reply.Err == nodeerror.ErrWithdrawn && b.round.Outcome() == quorum.Won
	return b.dropsPlainGrants && (reply.Vote == quorum.Granted || isNeedless)
}

// countVoteLocked passes the vote of node i on to the round.
func (b *Broadcast) countVoteLocked(i int, reply *protocol.Reply, now func() time.Time) quorum.Step {
	var arrivedBy time.Time
	if b.round.Outcome() == quorum.Undecided {
		arrivedBy = now()
	}
	if b.ignoresDataLoss && refusesAfterDataLoss(reply) {
		return b.round.Reply(i, quorum.Unknown, arrivedBy)
	}
	if b.excusesDataLoss && refusesAfterDataLoss(reply) {
		return b.round.ReplyExcused(i, arrivedBy)
	}
	return b.round.Reply(i, reply.Vote, arrivedBy)
}

func refusesAfterDataLoss(reply *protocol.Reply) bool {
	return reply.Vote == quorum.Refused && protocol.ExtendFoundDataLost(reply)
}

// ReportDecision tells the Limiter that this decided broadcast is no longer in flight, if HoldAdmission was called.
// If too few nodes have voted, it also has the unreachable ones probed urgently (R7).
func (b *Broadcast) ReportDecision() {
	noQuorum := b.Outcome() == quorum.NoQuorum
	if b.countsAgainstAdmissionLimit {
		b.group.Admission.Finish(protocol.Cost(len(b.Request.All)), b.Start, b.group.Clock.Now(), noQuorum)
	}
	if noQuorum {
		b.group.ProbeUrgently()
	}
}

// needsMoreVotesLocked reports whether the outstanding replies are worth waiting out a stall for.
func (b *Broadcast) needsMoreVotesLocked() bool {
	voted := 0
	for i := range b.group.Size() {
		if vote := b.round.Vote(i); vote == quorum.Granted || vote == quorum.Refused {
			voted++
		}
	}
	switch majority := b.group.Majority(); {
	case voted >= majority:
		return false
	case b.waitsForMajority:
		return voted+b.repliesOutstanding >= majority
	}
	return b.round.Outcome() == quorum.Undecided
}

// Outcome returns the outcome so far.
func (b *Broadcast) Outcome() quorum.Outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.round.Outcome()
}

// OutcomeLocked is Outcome for a caller that holds the mutex.
func (b *Broadcast) OutcomeLocked() quorum.Outcome { return b.round.Outcome() }

// VoteLocked returns the vote of node i so far, to a caller that holds the mutex.
func (b *Broadcast) VoteLocked(i int) quorum.Vote { return b.round.Vote(i) }

// ValidUntil returns until when the lock is valid if a majority grants the request, on the Locker's clock.
func (b *Broadcast) ValidUntil() time.Time { return b.round.Until() }

// WithinQuarantine reports whether the time from Start to now is less than the shortest quarantine, during which a
// restarted node does not vote. A slower round must not count as won. A node may have granted it, restarted, and
// rejoined before the other nodes had the long lock to copy (R19), or learned that the MaxTTL was being raised (R9).
func (b *Broadcast) WithinQuarantine(now time.Time) bool {
	s := b.group.Settings
	return !s.RestartGuard || now.Sub(b.Start) < s.MinQuarantine-s.Drift(s.MinQuarantine)
}
