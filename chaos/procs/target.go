package procs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlocktest"
)

// Nodes does the faults of nodes to a redlocktest fleet, of any kind.
type Nodes struct {
	Fleet *redlocktest.Fleet

	mu    sync.Mutex
	clock map[int]time.Duration // by node: how far its clock is off
	traps []*trap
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
	case kind == fault.Failover, kind == fault.Restore: // these nodes have no replicas, and keep no backups
		return false
	}
	return true
}

// Begin does a fault to a node.
func (n *Nodes) Begin(ctx context.Context, f fault.Fault, number int) error {
	node := n.Fleet.Node(number - 1)
	switch f.Kind {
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
	case fault.Flush, fault.ScriptFlush:
		return n.command(ctx, f.Kind, node)
	case fault.Jump:
		return n.jump(number, f.By)
	case fault.Backup:
		return backup(ctx, node)
	default:
		return fmt.Errorf("%s is not for nodes", f.Kind)
	}
	return nil
}

// command has a node do something to itself. One that is paused does it when it
// goes on, and one that is down not at all: that is no fault of ours.
func (n *Nodes) command(ctx context.Context, kind fault.Kind, node *redlocktest.Node) error {
	if !node.Running() {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	if kind == fault.Flush {
		return node.Client().FlushAll(ctx).Err()
	}
	return node.Client().ScriptFlush(ctx).Err()
}

// backup begins to copy the data of a node, as redis-cli --rdb does, and leaves.
func backup(ctx context.Context, node *redlocktest.Node) error {
	client, ok := node.Client().(*redis.Client)
	if !ok || !node.Running() {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	o := client.Options()
	c, err := o.Dialer(ctx, o.Network, o.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err = c.Write([]byte("*1\r\n$4\r\nSYNC\r\n")); err == nil {
		_ = c.SetReadDeadline(time.Now().Add(20 * time.Millisecond)) // a paused node does it when it goes on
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
	}
	return nil
}

// trap waits for a point of the protocol.
type trap struct {
	fault fault.Fault
	hit   func(node int)
	seen  map[string]int // by value: how many nodes have been there
	done  bool
	acts  sync.WaitGroup // while it does its fault, which takes a while for a kill
}

// Arm sets a trap. All nodes are tapped while there is one: under the lock, or
// whoever disarms the last trap could take the taps of the next one away.
func (n *Nodes) Arm(f fault.Fault, hit func(node int)) (disarm func()) {
	t := &trap{fault: f, hit: hit, seen: make(map[string]int)}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.traps = append(n.traps, t)
	if len(n.traps) == 1 {
		for i := range n.Fleet.Len() {
			n.Fleet.Node(i).Tap(func(c redlocktest.Command) redlocktest.Action { return n.tap(i+1, c) })
		}
	}
	return func() { n.disarm(t) }
}

func (n *Nodes) disarm(t *trap) {
	defer t.acts.Wait() // or nobody would heal the node
	n.mu.Lock()
	defer n.mu.Unlock()
	n.traps = slices.DeleteFunc(n.traps, func(other *trap) bool { return other == t })
	if len(n.traps) == 0 {
		for i := range n.Fleet.Len() {
			n.Fleet.Node(i).Tap(nil)
		}
	}
}

var ops = map[node.Op]fault.Op{node.Acquire: fault.Acquire, node.Extend: fault.Extend, node.Release: fault.Release, node.Pass: fault.Release}

// tap looks at one command at one point. The fault is in force before the
// command, or its reply, goes on.
func (n *Nodes) tap(number int, c redlocktest.Command) (pass redlocktest.Action) {
	op, values, ok := node.Recognise(c.Args())
	if !ok {
		return pass
	}
	t := n.sprung(ops[op], values, c.Point == redlocktest.BeforeReply)
	if t == nil {
		return pass
	}
	defer t.acts.Done()
	if t.fault.Kind == fault.Reset { // of this connection, in mid-reply
		t.hit(number)
		return redlocktest.Action{Fate: redlocktest.Tear}
	}
	if err := n.Begin(context.Background(), t.fault, number); err != nil {
		return pass // it counts as not hit
	}
	t.hit(number)
	if t.fault.Kind == fault.Pause && t.fault.On.After {
		pass.Delay = t.fault.For // the node has replied, but as one that was stopped before
	}
	return pass
}

// sprung returns the trap that this command is the one for. It may be about
// several values.
func (n *Nodes) sprung(op fault.Op, values []string, after bool) *trap {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, t := range n.traps {
		on := t.fault.On
		if t.done || on.Op != op || on.After != after {
			continue
		}
		for _, value := range values {
			t.seen[value]++
			t.done = t.done || t.seen[value] == on.Vote
		}
		if t.done {
			t.acts.Add(1)
			return t
		}
	}
	return nil
}
