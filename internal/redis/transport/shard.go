package transport

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// sweepInterval is the shortest time between two searches for obsolete shards.
const sweepInterval = time.Second

// shard is the Node of a Router for the keys of one master, or a lane.
type shard struct {
	node *Node
	// lastKey is the latest key that was sent to this shard.
	lastKey string
	// isForNewLock says that a lane was last taken by a request that neither renews nor releases a lock.
	isForNewLock bool
	// isDown says that the Node's last report had an error. Lanes do not use it.
	isDown bool
	// isRetired says that the Router has given the shard up.
	isRetired bool
	// senders counts the requests on their way into the Node's queue. It is decremented without Router.shardsMu.
	senders atomic.Int32
}

// reserveLocked records that a request about a key is on its way to the shard.
func (s *shard) reserveLocked(key string) {
	s.lastKey = key
	s.senders.Add(1)
}

// isIdle reports whether the shard has nothing left to do.
func (s *shard) isIdle() bool { return s.senders.Load() == 0 && !s.node.snapshot().hasWork }

// shardOfMasterLocked returns the shard for the master at an address, which it makes if necessary.
func (r *Router) shardOfMasterLocked(addr string) *shard {
	if r.shards[addr] == nil {
		r.shards[addr] = r.newShardLocked(r.shardMap.NewClient(), "shard "+addr)
	}
	return r.shards[addr]
}

// newShardLocked returns a shard whose Node owns client. Its faults are reported under the given name.
func (r *Router) newShardLocked(client driver.Client, name string) *shard {
	s := &shard{}
	options := r.options
	options.HashTag = r.facts.Rules().HashTag
	options.Peers = nil // The shards are one node of the fleet, for which the embedded Node stands.
	options.OnStatusChange = func(_ string, err error) {
		if err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
		r.reportStatus(s, err)
	}
	s.node = New(client, options)
	s.node.hooks.onSilence = r.hooks.onSilence
	s.node.hooks.keyOfShard = func() string {
		r.shardsMu.Lock()
		defer r.shardsMu.Unlock()
		return s.lastKey
	}
	s.node.onWake = r.onWake
	s.node.writeChecks.anyShardHasPermittedKey = r.writeChecks.anyShardHasPermittedKey
	// A fault of a new master is a failover, not a mistake in the setup; see upstream.Facts.IsPermanent.
	hasWorked := r.facts.HasWorked()
	for _, other := range r.shards {
		hasWorked = hasWorked || other.node.facts.HasWorked()
	}
	if hasWorked {
		s.node.facts.AssumeWorked()
		s.node.facts.AssumeReplied()
	}
	s.node.startMonitor()
	return s
}

// reportStatus passes on a change of a shard's status, if that is news about the node as a whole.
func (r *Router) reportStatus(s *shard, err error) {
	r.shardsMu.Lock()
	if s.isRetired {
		err = nil // Nothing would report the end of this fault.
	}
	var isNews bool
	if r.shardMap == nil {
		isNews = r.recordLaneStatusLocked(s, err)
	} else {
		isNews = r.recordShardStatusLocked(s, err)
	}
	r.shardsMu.Unlock()
	if err == nil && r.Node.rejectsWrites() {
		return // The embedded Node is still down, and will report its own recovery.
	}
	if isNews && r.options.OnStatusChange != nil {
		r.options.OnStatusChange(r.Addr(), err)
	}
}

// recordShardStatusLocked returns true for each fault of a shard, but for its return only if no other shard is down.
func (r *Router) recordShardStatusLocked(s *shard, err error) (isNews bool) {
	wasDown := s.isDown
	s.isDown = err != nil
	anyIsDown := false
	for _, other := range r.shards {
		anyIsDown = anyIsDown || other.isDown
	}
	return err != nil || wasDown && !anyIsDown
}

// retireObsoleteShardsLocked closes the Nodes of obsolete shards. Otherwise each replaced master would leave goroutines
// behind, and might count as down forever.
func (r *Router) retireObsoleteShardsLocked() {
	if time.Since(r.sweptAt) < sweepInterval {
		return
	}
	r.sweptAt = time.Now()
	for addr, s := range r.shards {
		if !r.isObsoleteLocked(addr, s) {
			continue
		}
		delete(r.shards, addr)
		s.isRetired = true
		if s.node.facts.HasWorked() {
			r.facts.AssumeWorked()
		}
		r.retiring.Go(s.node.Close)
		go r.reportStatus(s, nil) // An observer may call Close, which waits for r.retiring.
	}
}

// isObsoleteLocked reports whether a shard is of no further use: it is idle, and its last key has another master by
// now. A master that still has other keys gets a new shard.
func (r *Router) isObsoleteLocked(addr string, s *shard) bool {
	if r.shardMap == nil {
		return r.isLaneObsoleteLocked(s)
	}
	current := r.shardMap.AddrOf(s.lastKey)
	return current != addr && current != "" && s.isIdle()
}

// tracks reports whether the Node may still set a value, or has to repeat its release.
func (n *Node) tracks(value string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ledger.Tracks(value)
}

// nodeSnapshot is the state of a Node on which a Router bases its choice of shards.
type nodeSnapshot struct {
	// hasWork is true if the Node has a call to answer, or tracks any value.
	hasWork bool
	// hasFailed is true if the Node's last batch has failed, or its circuit is open.
	hasFailed     bool
	isCircuitOpen bool
}

func (n *Node) snapshot() nodeSnapshot {
	n.mu.Lock()
	defer n.mu.Unlock()
	return nodeSnapshot{
		hasWork:       n.isSendingLocked() || !n.queues.isEmpty() || n.ledger.AcquireCount()+n.ledger.ReleaseCount() > 0,
		hasFailed:     n.breaker.IsOpen() || n.breaker.LastBatchFailed(),
		isCircuitOpen: n.breaker.IsOpen(),
	}
}

// ping returns an error unless the server answers. A PING would go to any shard, so the Node of a shard sends a script
// with one of its keys. After a failover, that reaches the new master.
func (n *Node) ping(ctx context.Context, conn driver.Conn) error {
	if n.hooks.keyOfShard == nil {
		_, err := servercheck.Query(ctx, conn, []any{"ping"})
		return err
	}
	_, err := servercheck.Query(ctx, conn, wire.EmptyScript(n.hooks.keyOfShard()))
	if nodeerror.ServerReplied(err) {
		return nil // A refusal may concern only that key.
	}
	return err
}
