package cluster

import (
	"maps"
	"slices"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/redlocktest"
)

// site is the place where a fault is injected.
type site struct {
	target *Target
	// node is counted from 1.
	node int
	// master is the server that serves the node when the fault begins.
	master *redlocktest.ClusterServer
}

// injector implements one kind of fault. Unlike a nemesis.Injector it returns the function that heals the fault,
// because the node may have another master by then.
type injector struct {
	begin func(site) (heal func() error, err error)
	// atPoint is set for faults that take effect immediately, so that a request can trigger them.
	atPoint bool
}

// injectors is the table of the supported faults.
var injectors = map[fault.Kind]injector{
	fault.KillEmpty:       {begin: killEmpty, atPoint: true},
	fault.KillKeep:        {begin: killKeep, atPoint: true},
	fault.Pause:           {begin: pause, atPoint: true},
	fault.CutBus:          {begin: cutBus, atPoint: true},
	fault.PlannedFailover: {begin: func(s site) (func() error, error) { return s.target.prepareFailover(s.master, false) }},
	fault.ForcedFailover:  {begin: func(s site) (func() error, error) { return s.target.prepareFailover(s.master, true) }},
	fault.ReplicaAway:     {begin: func(s site) (func() error, error) { return s.target.killReplica(s.master) }},
	fault.MoveSlot:        {begin: func(s site) (func() error, error) { return s.target.beginMove(s.node, false) }},
	fault.AbandonMove:     {begin: func(s site) (func() error, error) { return s.target.beginMove(s.node, true) }},
}

// Kinds returns the fault kinds that a cluster supports, sorted by name.
func Kinds() []fault.Kind { return slices.Sorted(maps.Keys(injectors)) }

// Can reports whether a cluster supports a fault kind at a fixed time or, if atPoint is true, at a failpoint.
func (*Target) Can(kind fault.Kind, atPoint bool) bool {
	injector, found := injectors[kind]
	return found && (!atPoint || injector.atPoint)
}

func killEmpty(s site) (heal func() error, err error) {
	s.master.Kill()
	return s.master.RestartEmpty, nil
}

func killKeep(s site) (heal func() error, err error) {
	s.master.Kill()
	return s.master.Restart, nil
}

func pause(s site) (heal func() error, err error) {
	s.master.Pause()
	return func() error {
		s.master.Resume()
		return nil
	}, nil
}

func cutBus(s site) (heal func() error, err error) {
	return s.master.MendBus, s.master.CutBus()
}
