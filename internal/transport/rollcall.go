package transport

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/servercheck"
	"github.com/quorumlock/redlock/internal/wire"
)

// rollCallInterval is the time between two looks at a quarantine. It is as long as a turn lasts in rollcall.lua.
const rollCallInterval = 500 * time.Millisecond

// rollCallState is what a hash slot remembers about its roll calls (R18).
//
// While the node is in quarantine, a goroutine follows it on a connection of its own. When the server gives it the
// turn, it asks all members of the cluster, and reports a success to the server. Any failure ends the goroutine, and
// only leaves the lag in place. The next periodic check starts another, whose new connection also learns the present
// addresses of the members. Node.mu guards the fields.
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
func (n *Node) ExpectedLag() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mayCallRollLocked() && !n.rollCalls.failed {
		return 0
	}
	return n.FailoverLag()
}

func (n *Node) mayCallRollLocked() bool {
	return n.hashSlot != nil && n.hashSlot.Members != nil && n.options.Guard && n.rollCalls.state != wire.RollCallOff
}

// checkOwner is a step of the handshake of a hash slot with the restart guard. If the node votes, it records the server
// as the owner. If the node still has its lag, it starts the roll call. An error reply only leaves the lag in place.
func (n *Node) checkOwner(ctx context.Context, conn *identifiedConn) error {
	reply, err := n.sendRollCall(ctx, conn, wire.RollCall{Step: wire.RollCallLook, Server: conn.ownerName})
	if !nodeerror.ServerReplied(err) {
		return err
	}
	if reply.State == wire.RollCallLags {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.startRollCallLocked()
	}
	return nil
}

// followWatchLocked takes what the periodic check has found on a node with an epoch. A node that votes still needs its
// owner recorded, if it had no epoch at the handshake or nobody has followed its quarantine to the end.
func (n *Node) followWatchLocked(votes bool) {
	if !votes || n.rollCalls.state != wire.RollCallVotes {
		n.startRollCallLocked()
	}
}

func (n *Node) startRollCallLocked() {
	if !n.mayCallRollLocked() || n.closed || n.rollCalls.running {
		return
	}
	n.rollCalls.running = true
	n.goroutines.Go(func() {
		n.followQuarantine()
		n.mu.Lock()
		defer n.mu.Unlock()
		n.rollCalls.running = false
	})
}

// followQuarantine attends to roll calls until the node votes, or anything fails.
func (n *Node) followQuarantine() {
	conn := n.client.Connect()
	defer conn.Close(false)
	ctx, cancel := n.withConnectTimeout(n.ctx)
	view, err := servercheck.ReadClusterView(ctx, conn)
	cancel()
	if err != nil {
		return
	}
	for n.attendRollCall(conn, view.Myself().OwnerName()) {
		select {
		case <-time.After(rollCallInterval):
		case <-n.ctx.Done():
			return
		}
	}
}

// attendRollCall calls the roll if it is this client's turn. It returns true if the quarantine needs another look.
func (n *Node) attendRollCall(conn driver.Conn, server string) (again bool) {
	ctx, cancel := n.withConnectTimeout(n.ctx)
	defer cancel()
	reply, err := n.sendRollCall(ctx, conn, wire.RollCall{Step: wire.RollCallBegin, Server: server})
	if err != nil {
		return false
	}
	switch reply.State {
	case wire.RollCallTurn:
		if err := n.callRoll(ctx, conn, reply); err != nil {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.rollCalls.failed = true
			return false
		}
		return true
	case wire.RollCallBehind:
		// The periodic check may never see this state, because an older client lengthens the quarantine again.
		if n.options.OnNeedsCatchUp != nil {
			n.options.OnNeedsCatchUp()
		}
		return true
	}
	return reply.State == wire.RollCallLags || reply.State == wire.RollCallProven
}

// callRoll asks the members, and reports a success to the server. They are asked only after the server has named its
// quarantine in turn, and the result counts for no other.
func (n *Node) callRoll(ctx context.Context, conn driver.Conn, turn wire.RollCallReply) error {
	view, err := servercheck.ReadClusterView(ctx, conn)
	if err != nil {
		return err
	}
	runID, err := servercheck.RunID(ctx, conn)
	if !nodeerror.ServerReplied(err) {
		return err
	}
	rollCall := servercheck.RollCall{
		Slot:          *n.hashSlot,
		View:          view,
		RunID:         runID,
		PreviousOwner: turn.PreviousOwner,
		Patience:      2 * n.options.Timeout,
	}
	latestClock, err := rollCall.Run(ctx)
	if err != nil {
		return err
	}
	_, err = n.sendRollCall(ctx, conn, wire.RollCall{
		Step:        wire.RollCallEnd,
		Server:      view.Myself().OwnerName(),
		Quarantine:  turn.Quarantine,
		LatestClock: latestClock,
	})
	return err
}

// sendRollCall runs rollcall.lua, and records what its reply says.
func (n *Node) sendRollCall(ctx context.Context, conn driver.Conn, req wire.RollCall) (wire.RollCallReply, error) {
	n.mu.Lock()
	req.KnownOwner = n.rollCalls.knownOwner
	n.mu.Unlock()
	rules := *n.rules()
	rules.Lag = n.FailoverLag()
	rules.Witness = n.usesWitness.Load()
	receipt := newReceipt(n.client)
	command := req.Command(&rules, receipt)
	wire.TrimKeys(command, n.space().HookPrefix) // This connection is no identifiedConn, which would do that.
	result := runScript(ctx, conn, command, receipt)
	if result.Err != nil {
		return wire.RollCallReply{}, result.Err
	}
	reply := wire.ParseRollCallReply(result.Value)

	n.mu.Lock()
	defer n.mu.Unlock()
	n.rollCalls.state = reply.State
	switch reply.State {
	case wire.RollCallProven, wire.RollCallBehind, wire.RollCallVotes:
		n.rollCalls.knownOwner = req.Server
		n.rollCalls.failed = false
	}
	return reply, nil
}
