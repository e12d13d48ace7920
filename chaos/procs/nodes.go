package procs

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nodes does the faults of nodes to a redlocktest fleet, of any kind.
type Nodes struct {
	Fleet *redlocktest.Fleet

	mu    sync.Mutex
	clock map[int]time.Duration // by node: how far its clock is off
	traps nemesis.Traps

	// failoverMu guards failovers. It is not mu, which taps need while a promotion waits for them.
	failoverMu sync.Mutex
	failovers  map[int]int // by node: the faults EndpointFailover that have begun and not ended
}

// Can says what this fleet can do.
func (n *Nodes) Can(kind fault.Kind, atPoint bool) bool {
	able := n.Fleet.Abilities()
	switch {
	case atPoint && !able.Tap, kind.OfClient(), kind.OfNetwork() && !able.Network:
		return false
	case kind == fault.Jump:
		return able.Clock && !atPoint
	case kind == fault.PowerLoss:
		return able.Power
	case kind == fault.Backup: // not of masters that are somebody's
		return able.Empty
	case kind == fault.EndpointFailover, kind == fault.RejectLogin:
		return able.Empty && able.Network
	case kind == fault.Failover, kind == fault.Restore: // these nodes have no Sentinel, and keep no backups
		return false
	case kind.OfCluster(), kind == fault.Evict:
		return false
	}
	return true
}

// Begin does a fault to a node.
func (n *Nodes) Begin(ctx context.Context, f fault.Fault, number int) error {
	if f.Kind.OfClient() || f.Kind.OfCluster() || f.Kind == fault.Failover || f.Kind == fault.Restore || f.Kind == fault.Evict {
		return fmt.Errorf("%s is not for these nodes", f.Kind)
	}
	switch node := n.Fleet.Node(number - 1); f.Kind {
	case fault.KillEmpty, fault.KillKeep:
		node.Kill()
	case fault.PowerLoss:
		return node.PowerLoss()
	case fault.Pause:
		node.Pause()
	case fault.Slow:
		node.Delay(f.By)
	case fault.Cut:
		node.Cut()
	case fault.CutIn:
		node.CutIn()
	case fault.CutOut:
		node.CutOut()
	case fault.Reset:
		node.ResetConnections()
	case fault.Close:
		node.CloseConnections()
	case fault.RejectLogin:
		return node.RejectLogins()
	case fault.EndpointFailover:
		return n.beginFailover(number, f.By)
	case fault.Flush, fault.ScriptFlush, fault.Backup:
		return command(ctx, f.Kind, node)
	case fault.Jump:
		return n.jump(number, f.By)
	}
	return nil
}

// beginFailover demotes a node, which loses the writes of the time before. A real replica takes a while to start, so
// on a busy machine the last failover may not be over yet. The two then become one, which lasts until both have ended.
func (n *Nodes) beginFailover(number int, lost time.Duration) error {
	n.failoverMu.Lock()
	if n.failovers == nil {
		n.failovers = make(map[int]int)
	}
	n.failovers[number]++
	underWay := n.failovers[number] > 1
	n.failoverMu.Unlock()
	if underWay {
		return nil
	}
	node := n.Fleet.Node(number - 1)
	if err := node.Replicate(); err != nil {
		return err
	}
	time.Sleep(lost)
	return node.Demote()
}

// endFailover promotes the replica of a node, unless another failover of that node is still under way.
func (n *Nodes) endFailover(number int) error {
	n.failoverMu.Lock()
	defer n.failoverMu.Unlock()
	n.failovers[number]--
	if n.failovers[number] > 0 {
		return nil
	}
	return n.Fleet.Node(number - 1).Promote()
}

// command has a node do something to itself. One that is paused does it when it
// goes on, and one that is down not at all: that is no fault of ours.
func command(ctx context.Context, kind fault.Kind, node *redlocktest.Node) error {
	ctx, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	client, plain := node.Client().(*redis.Client)
	switch {
	case !node.Running(), kind == fault.Backup && !plain:
		return nil
	case kind == fault.Flush:
		return node.Client().FlushAll(ctx).Err()
	case kind == fault.ScriptFlush:
		return node.Client().ScriptFlush(ctx).Err()
	}
	// A backup begins to copy the data, as redis-cli --rdb does, and leaves.
	o := client.Options()
	c, err := o.Dialer(ctx, o.Network, o.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err = c.Write([]byte("*1\r\n$4\r\nSYNC\r\n")); err == nil {
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		_, _ = c.Read(make([]byte, 1))
	}
	return err
}

// jump steps a node's clock, on top of earlier steps.
func (n *Nodes) jump(number int, by time.Duration) error {
	n.mu.Lock()
	if n.clock == nil {
		n.clock = make(map[int]time.Duration)
	}
	n.clock[number] += by
	offset := n.clock[number]
	n.mu.Unlock()
	return n.Fleet.Node(number - 1).SetClock(offset)
}

// End heals a node.
func (n *Nodes) End(_ context.Context, f fault.Fault, number int) error {
	node := n.Fleet.Node(number - 1)
	switch f.Kind {
	case fault.KillEmpty:
		return node.RestartEmpty()
	case fault.KillKeep, fault.PowerLoss:
		return node.Restart()
	case fault.Pause:
		node.Resume()
	case fault.Slow:
		node.Delay(0)
	case fault.Cut, fault.CutIn, fault.CutOut:
		node.Mend()
	case fault.RejectLogin:
		return node.AcceptLogins()
	case fault.EndpointFailover:
		return n.endFailover(number)
	}
	return nil
}

// Arm sets a trap. All nodes are tapped while there is one: under the lock, or
// whoever disarms the last trap could take the taps of the next one away.
func (n *Nodes) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.traps.Set(f, hit)
	for i, node := range n.Fleet.Nodes() {
		node.Tap(func(c redlocktest.Command) redlocktest.Action { return n.tap(i+1, c) })
	}
	return func() {
		defer t.Acting.Wait() // or nobody would heal the node
		n.mu.Lock()
		defer n.mu.Unlock()
		n.traps.Remove(t)
		if len(n.traps) == 0 {
			for _, node := range n.Fleet.Nodes() {
				node.Tap(nil)
			}
		}
	}
}

// tap looks at one command at one point. The fault is in force before the
// command, or its reply, goes on.
func (n *Nodes) tap(number int, c redlocktest.Command) (action redlocktest.Action) {
	t := n.sprung(number, c)
	if t == nil {
		return action
	}
	defer t.Acting.Done()
	if t.Kind == fault.Reset { // of this connection, in mid-reply
		action.Fate = redlocktest.Tear
	} else if n.Begin(context.Background(), t.Fault, number) != nil {
		return action // it counts as not hit
	}
	t.Hit(number)
	if t.Kind == fault.Pause && t.On.After {
		action.Delay = t.For // the node has replied, but as one that was stopped before
	}
	return action
}

// sprung returns the trap that this command is the one for. It may be about several values.
func (n *Nodes) sprung(number int, c redlocktest.Command) *nemesis.Trap {
	op, values, _ := node.Recognise(c.Args())
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.traps.SpringOnAny(op, values, number, c.Point == redlocktest.BeforeReply)
}
