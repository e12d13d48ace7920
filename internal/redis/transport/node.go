package transport

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/transport/health"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
	"github.com/quorumlock/redlock/internal/redis/transport/upstream"
)

// shardHooks connect a Node to the Router that it belongs to.
type shardHooks struct {
	// keyOfShard is set if the Node belongs to one shard. It returns a key that leads to that shard.
	keyOfShard func() string
	// onSilence, if set, is called under the Node's mutex when a batch has had no answer for the node timeout.
	onSilence func()
}

// Node is one Redis master, or one hash slot of a cluster, behind a client library.
type Node struct {
	// options never change. Their Name is filled in.
	options nodeapi.Options
	hooks   shardHooks
	client  driver.Client
	target  driver.Target
	// server opens connections and tracks the server's state. facts is the part of that state that needs no mutex.
	server *upstream.Server
	facts  *upstream.Facts
	// madeAt is when New was called.
	madeAt time.Time
	// ctx ends when the Node is closed.
	ctx    context.Context
	cancel context.CancelFunc
	// deadlineOnlyCtx is ctx for batches and handshakes whose deadlines are their only time limits.
	deadlineOnlyCtx context.Context
	// goroutines counts the workers, probes and subscriptions, for which Close waits.
	goroutines sync.WaitGroup

	// mu guards the fields below.
	mu     sync.Mutex
	closed bool
	// callbacks run after mu is released.
	callbacks callbackQueue

	spareCalls callPool
	queues     sendQueues
	// ledger tracks unanswered acquires, and the releases that must be retried.
	ledger *ledger.Ledger[call]
	// releaseAlarm rings when the retry of a release is due, or when an unanswered acquire expires.
	releaseAlarm alarm

	// window has the connection and the batches in flight.
	window *window
	// windowChanged wakes the workers that wait for each other.
	windowChanged sync.Cond
	// abandonedWindows counts the windows that were given up, and whose workers are still blocked in the client library.
	abandonedWindows int
	workers          workerPool

	// paceAlarm starts a worker when the pause after the last batch is over.
	paceAlarm   alarm
	socketWrite socketWriteState
	deadlines   deadlines
	trims       trimSchedule
	breaker     health.Breaker
	status      health.StatusReporter
	writeChecks writeChecks
	freezes     freezeDetector

	// probeTimer starts the next probe while the circuit is open.
	probeTimer *time.Timer
	// outage is cancelled by endOutage when the circuit closes. Both are nil until the circuit has opened.
	outage    context.Context
	endOutage context.CancelFunc
	// workerHandshakeEnded is closed when the latest connectThroughStall has ended or is out of time. It may be nil.
	workerHandshakeEnded <-chan struct{}
	// reconnectedNowAt is when ReconnectNow has last acted.
	reconnectedNowAt time.Time
	// monitorTimer runs the periodic check of the server. It is nil if there is nothing to check.
	monitorTimer *time.Timer
	// onWake is the argument of Rest. It is nil unless the Node rests.
	onWake func()
}

// New returns a Node that sends its requests through client. It does not connect yet, and its periodic checks begin
// with startMonitor.
func New(client driver.Client, options nodeapi.Options) *Node {
	target := client.Target()
	options.Name = cmp.Or(options.Name, target.Name)
	n := &Node{
		options: options,
		client:  client,
		target:  target,
		madeAt:  time.Now(),
		ledger:  ledger.New[call](),
	}
	n.deadlines = deadlines{timeout: options.Timeout, stallTimeout: options.StallTimeout}
	n.status = health.StatusReporter{Report: n.emitStatusLocked, ManyServers: target.Cluster}
	if reporter, ok := client.(driver.WriteReporter); ok {
		reporter.Tell(n.handleWrite)
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.window = newWindow(n.ctx)
	n.deadlines.alarm.ring = n.handleTimeout
	n.paceAlarm.ring = n.handlePaceTimer
	n.releaseAlarm.ring = n.handleReleaseTimer
	n.freezes.heartbeat.ring = n.handleHeartbeat
	n.writeChecks.alarm.ring = n.handleWriteCheckTimer
	n.writeChecks.anyShardHasPermittedKey = new(atomic.Bool)
	n.windowChanged.L = &n.mu
	n.socketWrite.progress.L = &n.mu
	n.deadlineOnlyCtx = driver.WithDeadlineOnly(n.ctx)
	n.server, n.facts = upstream.New(n.ctx, client, upstreamAdapter{n}, upstream.Options{
		Mutex:         &n.mu,
		Goroutines:    &n.goroutines,
		MaxProbeDelay: health.MaxProbeDelay,
		HedgeInterval: max(n.deadlines.longSilence(), minHedgeInterval),
		Options:       options,
	})
	return n
}

// Addr returns the name of the node in errors.
func (n *Node) Addr() string { return n.options.Name }

// Endpoint returns the address and database that the client is configured with.
func (n *Node) Endpoint() (addr string, db int) { return n.target.Name, n.target.DB }

// MaxTTL is [upstream.Facts.MaxTTL].
func (n *Node) MaxTTL() time.Duration { return n.facts.MaxTTL() }

// HasOneServer reports whether all keys are on one server, as far as the Node knows.
func (n *Node) HasOneServer() bool { return n.facts.Placement() == keyspace.OneServer }

// NewFor is [upstream.Facts.NewFor].
func (n *Node) NewFor() (age time.Duration, isNew bool) { return n.facts.NewFor() }

// ExpectedLag is [upstream.Server.ExpectedLag].
func (n *Node) ExpectedLag() time.Duration { return n.server.ExpectedLag() }

// CanGuard is [upstream.Server.CanGuard].
func (n *Node) CanGuard(ctx context.Context) error { return n.server.CanGuard(ctx) }

// Rejoin is [upstream.Server.Rejoin].
func (n *Node) Rejoin(ctx context.Context) (needsCatchUp bool) { return n.server.Rejoin(ctx) }

// Listen is [upstream.Server.Listen].
func (n *Node) Listen(
	lockerID string, onMessage func(protocol.Message), onStateChange func(bool),
) (stop func(), ok bool) {
	return n.server.Listen(lockerID, onMessage, onStateChange)
}

// Server identifies the server process and database behind the node. It returns "" before the first
// handshake, and without Peers.
func (n *Node) Server() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.options.Peers == nil || n.server.RunIDLocked() == "" {
		return ""
	}
	return fmt.Sprintf("%s/%d", n.server.RunIDLocked(), n.target.DB)
}

// Close stops the goroutines and timers of the node, and closes its client. Unanswered requests get
// the vote Unknown, and pending releases are abandoned. Close waits for at most one node timeout,
// even if the client library hangs.
func (n *Node) Close() {
	n.mu.Lock()
	n.closed = true
	n.updateLingerLocked()
	n.cancel()
	n.failAllLocked(nodeerror.ErrClosed, false) // This may start a timer, so the timers are stopped afterwards.
	reason := nodeerror.ErrClosed
	if n.breaker.IsOpen() {
		reason = n.breaker.Err()
	}
	n.reportAbandonedLocked(reason, n.ledger.AbandonAll(time.Now())...)
	n.signalWriteProgressLocked()
	timers := []*time.Timer{
		n.deadlines.alarm.timer, n.paceAlarm.timer, n.releaseAlarm.timer, n.writeChecks.alarm.timer,
		n.probeTimer, n.monitorTimer, n.trims.timer, n.freezes.heartbeat.timer,
	}
	for _, timer := range timers {
		if timer != nil {
			timer.Stop()
		}
	}
	hasIdleConn := n.window.conn != nil
	closeConn := n.window.detachConn()
	n.workers.stopIdle()
	n.unlockAndRunCallbacks()
	if hasIdleConn {
		closeConn()
	} else {
		n.interruptClient()
	}

	ctx, cancel := context.WithTimeout(context.Background(), n.options.Timeout)
	defer cancel()
	runAndWaitUnlessCancelled(ctx, n.goroutines.Wait)
	runAndWaitUnlessCancelled(ctx, n.client.Close)
}

// interruptClient ends the client's wait for a reply. Without a stall timeout the socket's deadline does that in time.
func (n *Node) interruptClient() {
	if client, ok := n.client.(driver.Interrupter); ok && n.deadlines.waitsOutStalls() {
		client.Interrupt()
	}
}

// runAndWaitUnlessCancelled runs f in a goroutine, and waits until f returns or ctx ends.
func runAndWaitUnlessCancelled(ctx context.Context, f func()) {
	returned := make(chan struct{})
	go func() {
		f()
		close(returned)
	}()
	select {
	case <-returned:
	case <-ctx.Done():
	}
}
