// Package engine assembles the components of a Locker, and shuts them down in the correct order (shutdown.go). It also
// detects when the application no longer references a Locker, or has closed its clients (ref.go, idle.go).
//
// The components form the layers that package locker describes. Each component is given its dependencies, and none
// refers back to the Engine.
//
// A lower layer calls a higher one only through a callback. This package connects the callbacks that last for the
// lifetime of the Locker: the subscriptions deliver messages to the layers above, and the nodes report state changes.
package engine

import (
	"io"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/admission"
	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/locker/fleet"
	"github.com/quorumlock/redlock/internal/locker/freeslots"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/stuck"
	"github.com/quorumlock/redlock/internal/locker/subscriptions"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/locker/waitqueue"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Engine is the implementation of one Locker. The application reaches it through a [Ref].
type Engine struct {
	settings settings.Locker
	group    broadcast.Group

	// parts holds all components of the Locker. Its type is Acquirer, because taking locks needs every one of them.
	parts acquire.Acquirer
	// isAssembled is set once parts is complete and NodeAdded has been emitted. The nodes are created first, and skip
	// their periodic checks until it is set, however long the constructor takes.
	isAssembled atomic.Bool

	// makeUnreleasedError is Config.NewUnreleasedError.
	makeUnreleasedError func(names []string, err error) error

	warnings  warningState
	abandoned abandonedReleases
	idle      idleChecks

	// backgroundEvents emits the events of emitInBackground, and those of the shutdown.
	backgroundEvents event.Queue

	// closing is closed when the shutdown begins.
	closing  chan struct{}
	shutdown shutdownState

	// ownedClients are the go-redis clients that redlock.Open has made, and that Close must close. Their type
	// is io.Closer, because the go-redis type would compile much of that library into every package that has a
	// Locker.
	ownedClients []io.Closer
}

// Config is what every Engine needs besides its nodes.
type Config struct {
	Settings settings.Locker

	// NewNodeError makes a *redlock.NodeError.
	NewNodeError func(addr string, err error) error

	// NewUnreleasedError makes a *redlock.UnreleasedError.
	NewUnreleasedError func(names []string, err error) error
}

// NodeFactory makes the node with index i.
type NodeFactory func(i int, options nodeapi.Options) nodeapi.Node

// New makes an Engine that creates its nodes and later closes them. It checks their identities, and lets every
// node whose quarantine is over vote again.
func New(config Config, nodeCount int, newNode NodeFactory) (Ref, error) {
	e := newEngine(config)
	peerGroup := peers.NewGroup()
	for i := range nodeCount {
		e.group.Nodes = append(e.group.Nodes, newNode(i, e.nodeOptions(i, nodeCount, peerGroup)))
	}
	e.createComponents()
	if err := e.parts.Fleet.CheckNodes(); err != nil {
		_ = e.Close()
		return Ref{}, err
	}
	e.parts.Fleet.Rejoin()
	for i := range nodeCount {
		e.warnIfGuardIsBypassed(i)
	}
	// An application whose first call fails may exit without Close, and the warnings about its nodes say why.
	e.settings.Events.FlushLog()
	return e.newRef(), nil
}

func newEngine(config Config) *Engine {
	e := &Engine{settings: config.Settings, makeUnreleasedError: config.NewUnreleasedError, closing: make(chan struct{})}
	e.settings.Events.LogInBackground()
	e.shutdown.unlockWaitOver = make(chan struct{})
	e.shutdown.releasesDone = make(chan struct{})
	e.shutdown.done = make(chan struct{})
	e.warnings.newNodes = make(map[int]bool)
	e.group = broadcast.Group{Settings: &e.settings, Closing: e.closing, NewNodeError: config.NewNodeError}
	return e
}

func (e *Engine) nodeOptions(i, nodeCount int, peerGroup *peers.Group) nodeapi.Options {
	s := &e.settings
	return nodeapi.Options{
		Name:               s.NodeName(i),
		Number:             i + 1,
		Timeout:            s.NodeTimeout,
		StallTimeout:       s.StallTimeout,
		Guard:              s.RestartGuard,
		MaxTTL:             s.MaxTTLForNewNodes(),
		MinQuarantine:      s.MinQuarantine,
		N:                  nodeCount,
		Fencing:            s.Fencing,
		Namespace:          string(s.Keys.Namespace),
		Witness:            s.WitnessGuard,
		Groups:             s.Group.Count,
		Group:              s.Group.Index,
		BestEffort:         s.BestEffort,
		Peers:              peerGroup,
		OnStatusChange:     func(addr string, err error) { e.onNodeStateChange(i, addr, err) },
		OnNeedsCatchUp:     func() { e.parts.Fleet.CatchUp(i) },
		OnMajorityMissing:  func() { e.parts.Held.CheckLongLocks() },
		OnNewEpoch:         func() { e.parts.Held.CheckLongLocksNow() },
		OnEvictionPolicy:   func(addr string, err error) { e.emitNodeEvent(event.NodeMayEvict, addr, err) },
		OnReplicas:         func(addr string, err error) { e.emitNodeEvent(event.NodeHasReplicas, addr, err) },
		OnMiniredis:        e.warnOfMiniredis,
		OnReleasedLate:     func(value string) { e.parts.Claims.RecordLateRelease(i, value) },
		OnReleaseAbandoned: func(release protocol.Request, err error) { e.onReleaseAbandoned(i, release, err) },
		IsOwnerReady:       e.isAssembled.Load,
	}
}

// createComponents makes all components of the Locker, lowest layer first. e.group must have its nodes already.
func (e *Engine) createComponents() {
	group := &e.group
	group.Clock = bootclock.New(e.settings.Suspensions)
	group.Admission = admission.New(e.settings.NodeTimeout)

	proposer := tokens.NewProposer(e.settings.Fencing)
	admin := fleet.NewAdmin(group, proposer)
	subs := subscriptions.NewManager(group)
	claims := claim.NewRegistry(group, proposer, admin, subs)
	detector := stuck.NewDetector(group, subs.LockerID())
	waiters := waitqueue.NewDriver(waitqueue.Dependencies{
		Group:         group,
		Tokens:        proposer,
		Fleet:         admin,
		Subscriptions: subs,
		Claims:        claims,
		Stuck:         detector,
	})
	freeSlots := new(freeslots.Cache)
	heldLocks := held.NewTable(group, subs, waiters, freeSlots, e.setOverloaded)
	subs.SetListeners(waiters, heldLocks.CheckForMissedRevocations)
	e.parts = acquire.Acquirer{
		Group:         group,
		Tokens:        proposer,
		Fleet:         admin,
		Subscriptions: subs,
		Claims:        claims,
		Waiters:       waiters,
		Stuck:         detector,
		FreeSlots:     freeSlots,
		Held:          heldLocks,
	}
	for _, n := range group.Nodes {
		e.emitNodeEvent(event.NodeAdded, n.Addr(), nil)
	}
	e.isAssembled.Store(true)
}

// OwnClient registers a client that the Locker has made, and that Close must close. It must be called before the
// Engine is given to the user.
func (e *Engine) OwnClient(client io.Closer) {
	e.ownedClients = append(e.ownedClients, client)
}
