package upstream

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// rollCallInterval is the time between two looks at a quarantine. It is as long as a turn lasts in roll-call.lua.
const rollCallInterval = 500 * time.Millisecond

// rollCallState is what a hash slot remembers about its roll calls (R18).
//
// While the node is in quarantine, a goroutine follows it on a connection of its own. When the server gives it the
// turn, it asks all members of the cluster, and reports a success to the server. Any failure ends the goroutine, and
// only leaves the lag in place. The next periodic check starts another, whose new connection also learns the present
// addresses of the members. The node's mutex guards the fields.
type rollCallState struct {
	running bool
	// state is from the server's latest reply.
	state wire.RollCallState
	// failed says that this client's latest roll call has left the lag, and that none has succeeded since.
	failed bool
	// knownOwner is the last server that this client has seen recorded as the owner of the hash slot, or empty.
	knownOwner string
}

// ExpectedLag returns by how much a quarantine is likely to be longer than that of a master without replicas. That is
// the FailoverLag, unless a roll call is expected to end it.
func (s *Server) ExpectedLag() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slot != nil && s.slot.mayCallRollLocked() && !s.slot.rollCalls.failed {
		return 0
	}
	return s.FailoverLag()
}

func (s *slot) mayCallRollLocked() bool {
	return s.hashSlot.Members != nil && s.options.Guard && s.rollCalls.state != wire.RollCallOff
}

// checkOwner is a step of the handshake of a hash slot with the restart guard. If the node votes, it records the server
// as the owner. If the node still has its lag, it starts the roll call. An error reply only leaves the lag in place.
func (s *slot) checkOwner(ctx context.Context, conn *Conn) error {
	reply, err := s.sendRollCall(ctx, conn, wire.RollCall{Step: wire.RollCallLook, Server: conn.ownerName})
	if !nodeerror.ServerReplied(err) {
		return err
	}
	if reply.State == wire.RollCallLags {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.startRollCallLocked()
	}
	return nil
}

// followWatchLocked takes what the periodic check has found on a node with an epoch. A node that votes still needs its
// owner recorded, if it had no epoch at the handshake or nobody has followed its quarantine to the end.
func (s *slot) followWatchLocked(votes bool) {
	if !votes || s.rollCalls.state != wire.RollCallVotes {
		s.startRollCallLocked()
	}
}

func (s *slot) startRollCallLocked() {
	if !s.mayCallRollLocked() || s.ctx.Err() != nil || s.rollCalls.running {
		return
	}
	s.rollCalls.running = true
	s.options.Goroutines.Go(func() {
		s.followQuarantine()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.rollCalls.running = false
	})
}

// followQuarantine attends to roll calls until the node votes, or anything fails.
func (s *slot) followQuarantine() {
	conn := s.client.Connect()
	defer conn.Close(false)
	ctx, cancel := s.WithConnectTimeout(s.ctx)
	view, err := servercheck.ReadClusterView(ctx, conn)
	cancel()
	if err != nil {
		return
	}
	for s.attendRollCall(conn, view.Myself().OwnerName()) {
		select {
		case <-time.After(rollCallInterval):
		case <-s.ctx.Done():
			return
		}
	}
}

// attendRollCall calls the roll if it is this client's turn. It returns true if the quarantine needs another look.
func (s *slot) attendRollCall(conn driver.Conn, server string) (again bool) {
	ctx, cancel := s.WithConnectTimeout(s.ctx)
	defer cancel()
	reply, err := s.sendRollCall(ctx, conn, wire.RollCall{Step: wire.RollCallBegin, Server: server})
	if err != nil {
		return false
	}
	switch reply.State {
	case wire.RollCallTurn:
		if err := s.callRoll(ctx, conn, reply); err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.rollCalls.failed = true
			return false
		}
		return true
	case wire.RollCallBehind:
		// The periodic check may never see this state, because a client that cannot read the owner record
		// lengthens the quarantine again.
		if s.options.OnNeedsCatchUp != nil {
			s.options.OnNeedsCatchUp()
		}
		return true
	}
	return reply.State == wire.RollCallLags || reply.State == wire.RollCallProven
}

// callRoll asks the members, and reports a success to the server. They are asked only after the server has named its
// quarantine in turn, and the result counts for no other.
func (s *slot) callRoll(ctx context.Context, conn driver.Conn, turn wire.RollCallReply) error {
	view, err := servercheck.ReadClusterView(ctx, conn)
	if err != nil {
		return err
	}
	runID, err := servercheck.RunID(ctx, conn)
	if !nodeerror.ServerReplied(err) {
		return err
	}
	rollCall := servercheck.RollCall{
		Slot:           *s.hashSlot,
		View:           view,
		RunID:          runID,
		PreviousOwner:  turn.PreviousOwner,
		AddressTimeout: 2 * s.options.Timeout,
	}
	latestClock, err := rollCall.Run(ctx)
	if err != nil {
		return err
	}
	_, err = s.sendRollCall(ctx, conn, wire.RollCall{
		Step:        wire.RollCallEnd,
		Server:      view.Myself().OwnerName(),
		Quarantine:  turn.Quarantine,
		LatestClock: latestClock,
	})
	return err
}

// sendRollCall runs roll-call.lua, and records what its reply says.
func (s *slot) sendRollCall(ctx context.Context, conn driver.Conn, req wire.RollCall) (wire.RollCallReply, error) {
	s.mu.Lock()
	req.KnownOwner = s.rollCalls.knownOwner
	s.mu.Unlock()
	rules := *s.Rules()
	rules.Lag = s.FailoverLag()
	rules.Witness = s.usesWitness.Load()
	receipt := wire.NewReceipt()
	command := req.Command(&rules, receipt)
	wire.TrimKeys(command, s.space().HookPrefix) // A raw driver.Conn does not trim keys as Conn.Do does.
	result := runScript(ctx, conn, command, receipt)
	if result.Err != nil {
		return wire.RollCallReply{}, result.Err
	}
	reply := wire.ParseRollCallReply(result.Value)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.rollCalls.state = reply.State
	switch reply.State {
	case wire.RollCallProven, wire.RollCallBehind, wire.RollCallVotes:
		s.rollCalls.knownOwner = req.Server
		s.rollCalls.failed = false
	}
	return reply, nil
}
