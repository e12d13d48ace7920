package sim

import (
	"context"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/redlocktest"
)

// Kinds returns the fault kinds that a tier supports, sorted by name.
func Kinds(tier string) []fault.Kind {
	w := &world{fleet: new(network)}
	if tier == "stack" {
		w.fleet = new(stack)
	}
	return w.injectors().Kinds()
}

// injectors returns the injectors of a simulation: those of its fleet, and the client faults that both tiers share.
func (w *world) injectors() nemesis.Injectors {
	partition := nemesis.Injector{Begin: w.onProcess((*process).beginPartition), End: w.onProcess((*process).endPartition)}
	table := w.fleetInjectors()
	table[fault.Part] = partition
	table[fault.PartIn] = partition
	table[fault.PartOut] = partition
	table[fault.StopClient] = nemesis.Injector{Begin: w.onProcess((*process).beginStop), End: w.onProcess((*process).endStop)}
	table[fault.KillClient] = nemesis.Injector{Begin: w.onProcess((*process).beginKill)}
	table[fault.CloseClient] = nemesis.Injector{Begin: w.onProcess((*process).beginClose)}
	table[fault.SetMaxTTL] = nemesis.Injector{Begin: w.setMaxTTL}
	return table
}

// masterInjectors implements the node faults of the sim tier. The functions run with world.mu held, so the network can
// also call them in the middle of a request. An instantaneous fault has no end function.
var masterInjectors = map[fault.Kind]struct{ begin, end func(*master, fault.Fault) }{
	fault.KillEmpty:   {begin: (*master).crash, end: (*master).restart},
	fault.KillKeep:    {begin: (*master).crash, end: (*master).restart},
	fault.PowerLoss:   {begin: (*master).crash, end: (*master).restart},
	fault.Restore:     {begin: (*master).crash, end: (*master).restart},
	fault.Pause:       {begin: (*master).pause, end: (*master).resume},
	fault.Cut:         {begin: (*master).beginCut, end: (*master).endCut},
	fault.CutIn:       {begin: (*master).beginCut, end: (*master).endCut},
	fault.CutOut:      {begin: (*master).beginCut, end: (*master).endCut},
	fault.Backup:      {begin: (*master).takeBackup},
	fault.Reset:       {begin: func(m *master, _ fault.Fault) { m.eachLink((*link).reset) }},
	fault.Flush:       {begin: func(m *master, _ fault.Fault) { m.server.Data = model.NewData() }},
	fault.ScriptFlush: {begin: func(m *master, _ fault.Fault) { m.server.FlushScripts() }},
	fault.Jump:        {begin: func(m *master, f fault.Fault) { m.clockOffset += int64(f.By) }},
	fault.Slow: {
		begin: func(m *master, f fault.Fault) { m.extraLatency += f.By },
		end:   func(m *master, f fault.Fault) { m.extraLatency -= f.By },
	},
	fault.MixUp: {
		begin: func(m *master, _ fault.Fault) { m.mixUpFaults++ },
		end:   func(m *master, _ fault.Fault) { m.mixUpFaults-- },
	},
	fault.Failover: {
		begin: func(m *master, f fault.Fault) { m.promote(f.For) },
		end:   func(m *master, _ fault.Fault) { m.formerMaster.terminate() },
	},
}

// fleetInjectors returns the faults of the sim tier: masterInjectors, and the suspension of the clients' machine.
func (n *network) fleetInjectors() nemesis.Injectors {
	table := nemesis.Injectors{fault.Sleep: {Begin: n.suspendClients}}
	for kind, row := range masterInjectors {
		injector := nemesis.Injector{Begin: n.beginOnMaster, AtPoint: true}
		if row.end != nil {
			injector.End = n.endOnMaster
		}
		table[kind] = injector
	}
	return table
}

// fleetInjectors returns the faults of the stack tier. It extends the table that every fleet of embedded nodes has.
func (s *stack) fleetInjectors() nemesis.Injectors {
	table := s.Injectors(redlocktest.Abilities{Empty: true, Network: true, Tap: true})
	table[fault.Slow] = nemesis.Injector{Begin: s.beginDelay, End: s.endDelay, AtPoint: true}
	table[fault.Backup] = nemesis.Injector{Begin: sequence(s.saveBackup, table[fault.Backup].Begin), AtPoint: true}
	table[fault.Restore] = nemesis.Injector{Begin: table[fault.KillEmpty].Begin, End: s.restoreBackup, AtPoint: true}
	table[fault.Evict] = nemesis.Injector{Begin: s.evict, AtPoint: true}
	for kind, injector := range table {
		if kind.Forgets() && injector.End != nil {
			injector.End = sequence(injector.End, s.restoreSettings)
			table[kind] = injector
		}
	}
	return table
}

// sequence returns an action that runs first and, if that succeeds, second.
func sequence(first, second nemesis.Action) nemesis.Action {
	return func(ctx context.Context, f fault.Fault, number int) error {
		if err := first(ctx, f, number); err != nil {
			return err
		}
		return second(ctx, f, number)
	}
}
