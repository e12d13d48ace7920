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

// Nodes injects faults into the nodes of any redlocktest fleet. It is a nemesis.Target. For a fault at a point, it taps
// the commands to all nodes and injects the fault from within the tap.
type Nodes struct {
	Fleet *redlocktest.Fleet

	// mu guards clockOffsets and traps.
	mu sync.Mutex
	// clockOffsets holds the sum of the clock jumps of each node.
	clockOffsets map[int]time.Duration
	traps        nemesis.Traps

	// failoverMu guards failovers. Using mu would deadlock: a promotion waits for the taps, and the taps need mu.
	failoverMu sync.Mutex
	// failovers counts, for each node, the EndpointFailover faults that have begun and not ended.
	failovers map[int]int
}

// Can says whether the fleet supports a kind of fault, at a fixed time or at a point.
func (n *Nodes) Can(kind fault.Kind, atPoint bool) bool {
	able := n.Fleet.Abilities()
	switch {
	case atPoint && !able.Tap, kind.OfClient(), kind.OfNetwork() && !able.Network:
		return false
	case kind == fault.Jump:
		return able.Clock && !atPoint
	case kind == fault.PowerLoss:
		return able.Power
	case kind == fault.Backup: // The data of a user's masters must not be copied.
		return able.Empty
	case kind == fault.EndpointFailover, kind == fault.RejectLogin:
		return able.Empty && able.Network
	case kind == fault.Failover, kind == fault.Restore: // These nodes have no Sentinel, and keep no backups.
		return false
	case kind.OfCluster(), kind == fault.Evict, kind == fault.MixUp:
		return false
	}
	return true
}

// Begin injects a fault into a node, counted from 1.
func (n *Nodes) Begin(ctx context.Context, f fault.Fault, number int) error {
	needsSimulation := f.Kind == fault.Failover || f.Kind == fault.Restore || f.Kind == fault.Evict || f.Kind == fault.MixUp
	if f.Kind.OfClient() || f.Kind.OfCluster() || needsSimulation {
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
		return injectByCommand(ctx, f.Kind, node)
	case fault.Jump:
		return n.jump(number, f.By)
	}
	return nil
}

// beginFailover lets a node take writes for the duration lost, which its replica does not get, and then demotes it. A
// real replica takes a while to start, so on a busy machine the previous failover may not be over yet. The two then
// merge into one failover, which lasts until both have ended.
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

// injectByCommand injects a fault that consists of a Redis command. A paused node executes the command when it resumes.
// A node that is down is skipped, which is not an error.
func injectByCommand(ctx context.Context, kind fault.Kind, node *redlocktest.Node) error {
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
	// A backup asks for a copy of the data, as redis-cli --rdb does, and then disconnects.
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
	if n.clockOffsets == nil {
		n.clockOffsets = make(map[int]time.Duration)
	}
	n.clockOffsets[number] += by
	offset := n.clockOffsets[number]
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

// Arm sets a trap. All nodes are tapped as long as any trap is set. The taps are changed under mu, because disarming
// the last trap could otherwise remove the taps of a new one.
func (n *Nodes) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.traps.Set(f, hit)
	for i, node := range n.Fleet.Nodes() {
		node.Tap(func(c redlocktest.Command) redlocktest.Action { return n.tap(i+1, c) })
	}
	return func() {
		// A fault that is being injected must be reported before disarm returns, or nobody would heal the node.
		defer t.Acting.Wait()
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

// tap injects a fault if a command has reached the point of a trap. The fault takes effect before the proxy forwards
// the command or its reply.
func (n *Nodes) tap(number int, c redlocktest.Command) (action redlocktest.Action) {
	t := n.triggeredTrap(number, c)
	if t == nil {
		return action
	}
	defer t.Acting.Done()
	if t.Kind == fault.Reset { // Only this connection is reset, in the middle of the reply.
		action.Fate = redlocktest.Tear
	} else if n.Begin(context.Background(), t.Fault, number) != nil {
		return action // A fault that could not be injected is not reported as a hit.
	}
	t.Hit(number)
	if t.Kind == fault.Pause && t.On.After {
		action.Delay = t.For // The reply has left the server already, so the proxy holds it back for the pause.
	}
	return action
}

// triggeredTrap returns the trap whose point a command has reached, or nil. A command may carry several lock values.
func (n *Nodes) triggeredTrap(number int, c redlocktest.Command) *nemesis.Trap {
	op, values, _ := node.Recognise(c.Args())
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.traps.SpringOnAny(op, values, number, c.Point == redlocktest.BeforeReply)
}
