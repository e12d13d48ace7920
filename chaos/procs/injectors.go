package procs

import (
	"context"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/redlocktest"
)

// Injectors returns the injectors for the node faults that a fleet with the given capabilities supports. It does not
// access n.Fleet until an action is called, so the fault kinds can be listed before a fleet is started.
func (n *Nodes) Injectors(able redlocktest.Abilities) nemesis.Injectors {
	type node = redlocktest.Node
	// Only servers that redlocktest has started can be restarted without data. Other servers must not be flushed,
	// copied or reconfigured either.
	ownServers := able.Empty
	rows := []struct {
		kind       fault.Kind
		supported  bool
		begin, end nemesis.Action
	}{
		{fault.KillKeep, true, n.do((*node).Kill), n.try((*node).Restart)},
		{fault.Pause, true, n.do((*node).Pause), n.do((*node).Resume)},
		{fault.ScriptFlush, true, n.command(flushScripts), nil},
		{fault.KillEmpty, ownServers, n.do((*node).Kill), n.try((*node).RestartEmpty)},
		{fault.Flush, ownServers, n.command(flushAll), nil},
		{fault.Backup, ownServers, n.command(backUp), nil},
		{fault.PowerLoss, able.Power, n.try((*node).PowerLoss), n.try((*node).Restart)},
		{fault.Jump, able.Clock, n.jump, nil},
		{fault.Slow, able.Network, n.beginDelay, n.endDelay},
		{fault.Cut, able.Network, n.do((*node).Cut), n.do((*node).Mend)},
		{fault.CutIn, able.Network, n.do((*node).CutIn), n.do((*node).Mend)},
		{fault.CutOut, able.Network, n.do((*node).CutOut), n.do((*node).Mend)},
		{fault.Reset, able.Network, n.reset, nil},
		{fault.Close, able.Network, n.do((*node).CloseConnections), nil},
		{fault.RejectLogin, ownServers && able.Network, n.try((*node).RejectLogins), n.try((*node).AcceptLogins)},
		{fault.EndpointFailover, ownServers && able.Network, n.beginFailover, n.endFailover},
	}
	table := make(nemesis.Injectors)
	for _, row := range rows {
		if row.supported {
			table[row.kind] = nemesis.Injector{Begin: row.begin, End: row.end, AtPoint: able.Tap}
		}
	}
	return table
}

// injectors returns the injectors of the processes tier, which supports client faults as well as node faults.
func (p *pool) injectors(able redlocktest.Abilities) nemesis.Injectors {
	table := p.Injectors(able)
	table[fault.KillClient] = nemesis.Injector{Begin: p.kill}
	if sigStop != nil {
		table[fault.StopClient] = nemesis.Injector{Begin: p.signalAction(sigStop), End: p.signalAction(sigCont)}
	}
	return table
}

// do adapts a node method that cannot fail.
func (n *Nodes) do(method func(*redlocktest.Node)) nemesis.Action {
	return func(_ context.Context, _ fault.Fault, number int) error {
		method(n.Fleet.Node(number - 1))
		return nil
	}
}

// try adapts a node method that can fail.
func (n *Nodes) try(method func(*redlocktest.Node) error) nemesis.Action {
	return func(_ context.Context, _ fault.Fault, number int) error {
		return method(n.Fleet.Node(number - 1))
	}
}
