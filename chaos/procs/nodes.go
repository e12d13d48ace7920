package procs

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nodes injects faults into the nodes of any redlocktest fleet. It implements [nemesis.Target]. To trigger a fault at a
// failpoint, it intercepts the commands sent to all nodes and injects the fault from the interceptor.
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

// Can reports whether the fleet supports a fault kind at a fixed time or, if atPoint is true, at a failpoint.
func (n *Nodes) Can(kind fault.Kind, atPoint bool) bool {
	return n.Injectors(n.Fleet.Abilities()).Can(kind, atPoint)
}

// Begin injects a fault into a node. Nodes are numbered from 1.
func (n *Nodes) Begin(ctx context.Context, f fault.Fault, number int) error {
	return n.Injectors(n.Fleet.Abilities()).Begin(ctx, f, number)
}

// End heals a node.
func (n *Nodes) End(ctx context.Context, f fault.Fault, number int) error {
	return n.Injectors(n.Fleet.Abilities()).End(ctx, f, number)
}

func (n *Nodes) beginDelay(_ context.Context, f fault.Fault, number int) error {
	n.Fleet.Node(number - 1).Delay(f.By)
	return nil
}

func (n *Nodes) endDelay(_ context.Context, _ fault.Fault, number int) error {
	n.Fleet.Node(number - 1).Delay(0)
	return nil
}

// reset resets all connections of a node. At a failpoint, tap resets only the connection of the request instead.
func (n *Nodes) reset(_ context.Context, f fault.Fault, number int) error {
	if f.On == nil {
		n.Fleet.Node(number - 1).ResetConnections()
	}
	return nil
}

// beginFailover lets a node accept writes without replicating them for f.By, and then demotes it. A real replica takes
// a while to start, so on a busy machine the previous failover may not be over yet. The two then merge into one
// failover, which lasts until both have ended.
func (n *Nodes) beginFailover(_ context.Context, f fault.Fault, number int) error {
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
	time.Sleep(f.By)
	return node.Demote()
}

// endFailover promotes the replica of a node, unless another failover of that node is still under way.
func (n *Nodes) endFailover(_ context.Context, _ fault.Fault, number int) error {
	n.failoverMu.Lock()
	defer n.failoverMu.Unlock()
	n.failovers[number]--
	if n.failovers[number] > 0 {
		return nil
	}
	return n.Fleet.Node(number - 1).Promote()
}

// commandTimeout allows for an overloaded machine, and for a pause of the node in a plan scaled by Plan.Slower.
const commandTimeout = 15 * time.Second

// command adapts a fault that consists of a Redis command. A paused node executes the command when it resumes. A node
// that is down is skipped, which is not an error.
func (n *Nodes) command(send func(context.Context, redis.UniversalClient) error) nemesis.Action {
	return func(ctx context.Context, _ fault.Fault, number int) error {
		node := n.Fleet.Node(number - 1)
		if !node.Running() {
			return nil
		}
		ctx, stop := context.WithTimeout(ctx, commandTimeout)
		defer stop()
		return send(ctx, node.Client())
	}
}

func flushAll(ctx context.Context, admin redis.UniversalClient) error {
	return admin.FlushAll(ctx).Err()
}

func flushScripts(ctx context.Context, admin redis.UniversalClient) error {
	return admin.ScriptFlush(ctx).Err()
}

// backUp asks for a copy of the data, as redis-cli --rdb does, and then disconnects.
func backUp(ctx context.Context, admin redis.UniversalClient) error {
	client, isStandalone := admin.(*redis.Client)
	if !isStandalone {
		return nemesis.ErrUnsupported
	}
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
func (n *Nodes) jump(_ context.Context, f fault.Fault, number int) error {
	n.mu.Lock()
	if n.clockOffsets == nil {
		n.clockOffsets = make(map[int]time.Duration)
	}
	n.clockOffsets[number] += f.By
	offset := n.clockOffsets[number]
	n.mu.Unlock()
	return n.Fleet.Node(number - 1).SetClock(offset)
}

// Arm implements nemesis.Victim.
func (n *Nodes) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	return nemesis.ArmUnchecked(n, f, hit)
}

// ArmChecked implements nemesis.CheckedVictim.
func (n *Nodes) ArmChecked(f fault.Fault, hit func(node int, err error)) (disarm func()) {
	return n.SetTrap(f, n.Begin, hit)
}

// SetTrap calls begin when a request reaches the failpoint of f, and passes the result to hit.
//
// Commands to all nodes are intercepted while any trap is set. The interceptors are updated under a mutex so that
// disarming the last trap cannot remove the interceptors of a new trap.
func (n *Nodes) SetTrap(f fault.Fault, begin nemesis.Action, hit func(node int, err error)) (disarm func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.traps.Set(f, func(number int) {
		err := begin(context.Background(), f, number)
		hit(number, err)
	})
	for i, node := range n.Fleet.Nodes() {
		node.Tap(func(c redlocktest.Command) redlocktest.Action { return n.tap(i+1, c) })
	}
	return func() {
		// A fault that is being injected must be reported before disarm returns, or the node would never be healed.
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

// tap injects a fault if a command has reached an armed failpoint. The fault takes effect before the proxy forwards the
// command or its reply.
func (n *Nodes) tap(number int, c redlocktest.Command) (action redlocktest.Action) {
	t := n.triggeredTrap(number, c)
	if t == nil {
		return action
	}
	defer t.Acting.Done()
	if t.Kind == fault.Reset { // Only this connection is reset, in the middle of the reply.
		action.Fate = redlocktest.Tear
	}
	t.Hit(number)
	if t.Kind == fault.Pause && t.On.After {
		action.Delay = t.For // The reply has left the server already, so the proxy holds it back for the pause.
	}
	return action
}

// triggeredTrap returns the trap that a command triggers, or nil. A command may carry several lock values.
func (n *Nodes) triggeredTrap(number int, c redlocktest.Command) *nemesis.Trap {
	op, values, _ := wire.ValuesInCommand(c.Args())
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.traps.SpringOnAny(op, values, number, c.Point == redlocktest.BeforeReply)
}
