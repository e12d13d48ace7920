package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// Router is a Node that, with best effort on a cluster or a Ring, passes each request on to a Node for the shard of its
// key. With one queue for all, a silent shard would hold up every batch and open the circuit for the healthy shards,
// whose locks would be lost. With a Node of its own, each shard gets what R5 to R7 promise for one server.
//
// The embedded Node takes the requests whose shard is not known. With any other client that is all of them, unless a
// proxy has been silent; see lanes.go.
type Router struct {
	*Node
	// shardMap is nil if the client knows no shards. Any shards are then lanes.
	shardMap driver.ShardMap
	// lanesEndAt is when the use of lanes ends. It is nil until a proxy has been silent.
	lanesEndAt atomic.Pointer[time.Time]
	// retiring counts the Nodes of former shards that are being closed.
	retiring sync.WaitGroup

	// shardsMu guards the fields below, and those of each shard. It is locked before the mutex of any Node.
	shardsMu sync.Mutex
	// shards has the shard of each address, or the lanes by their names. It is nil once the Router is closed.
	shards map[string]*shard
	// lanesMade numbers the lanes.
	lanesMade int
	// reportedLane is the lane whose fault was reported and has not ended yet, or nil.
	reportedLane *shard
	// sweepsLanes says that a timer will call sweepLanes.
	sweepsLanes bool
	// sweptAt is when retireObsoleteShardsLocked has last looked at the shards.
	sweptAt time.Time
	// onWake is the argument of the last Rest, or nil. The first request to a new shard calls it too.
	onWake func()
}

var _ nodeapi.Node = (*Router)(nil)

// NewRouter is [New] for a client that may have shards. It also starts the periodic checks.
func NewRouter(client driver.Client, options nodeapi.Options) *Router {
	r := &Router{shards: make(map[string]*shard)}
	r.Node = New(client, options)
	if options.BestEffort {
		r.hooks.onSilence = r.recordSilence
	}
	if sharded, ok := client.(driver.Sharded); ok && options.BestEffort {
		r.shardMap = sharded.NewShardMap()
	}
	r.startMonitor()
	return r
}

// Check is [Node.Check]. It also finds the shards, so that the first requests need not share one queue.
func (r *Router) Check(ctx context.Context) error {
	if r.shardMap != nil {
		loadCtx, cancel := context.WithTimeout(ctx, 2*r.options.Timeout)
		defer cancel()
		r.shardMap.Load(loadCtx)
	}
	return r.Node.Check(ctx)
}

// Send is [Node.Send] on the Node of the request's shard.
func (r *Router) Send(req protocol.Request, onReply func(protocol.Reply)) {
	if !r.mayHaveShards() {
		r.Node.Send(req, onReply)
		return
	}
	s := r.reserveShard(&req)
	if s == nil {
		r.Node.Send(req, onReply)
		return
	}
	defer s.senders.Add(-1)
	s.node.Send(req, onReply)
}

// SendShared is [Node.SendShared] on the Node of the request's shard. A request that is not prepared is copied.
func (r *Router) SendShared(req *protocol.Request, now time.Time, handler protocol.ReplyHandler, nodeIndex int) {
	if !protocol.IsPrepared(req) || r.mayHaveShards() {
		r.Send(*req, func(reply protocol.Reply) { handler.HandleReply(nodeIndex, reply) })
		return
	}
	r.Node.SendShared(req, now, handler, nodeIndex)
}

func (r *Router) mayHaveShards() bool { return r.shardMap != nil || r.lanesEndAt.Load() != nil }

// reserveShard returns the shard for a request, or nil for the embedded Node. The caller must decrement its senders.
func (r *Router) reserveShard(req *protocol.Request) *shard {
	key := firstKeyOf(req)
	addr := ""
	if key != "" && r.shardMap != nil {
		addr = r.shardMap.AddrOf(key)
	}

	r.shardsMu.Lock()
	defer r.shardsMu.Unlock()
	r.retireObsoleteShardsLocked()
	// The key may have moved since its acquire was sent. Only the Node that has sent it can keep the release behind
	// it, and knows that the release must be repeated (R5).
	if protocol.IsRelease(req.Op) {
		if r.Node.tracks(req.Value) {
			return nil
		}
		for _, s := range r.shards {
			if s.node.tracks(req.Value) {
				s.senders.Add(1)
				return s
			}
		}
	}
	var s *shard
	switch {
	case key == "" || r.shards == nil:
	case r.shardMap == nil:
		s = r.chooseLaneLocked(req, key)
	case addr != "":
		s = r.shardOfMasterLocked(addr)
	}
	if s != nil {
		s.reserveLocked(key)
	}
	return s
}

// allNodes yields the embedded Node and that of each shard.
func (r *Router) allNodes(yield func(*Node) bool) {
	if !yield(r.Node) || !r.mayHaveShards() {
		return
	}
	for _, n := range r.shardNodes() {
		if !yield(n) {
			return
		}
	}
}

func (r *Router) shardNodes() []*Node {
	r.shardsMu.Lock()
	defer r.shardsMu.Unlock()
	nodes := make([]*Node, 0, len(r.shards))
	for _, s := range r.shards {
		nodes = append(nodes, s.node)
	}
	return nodes
}

// ReconnectNow is [Node.ReconnectNow] on all shards.
func (r *Router) ReconnectNow() {
	for n := range r.allNodes {
		n.ReconnectNow()
	}
}

// AwaitReleaseWritten is [Node.AwaitReleaseWritten] on the shard that has the release.
func (r *Router) AwaitReleaseWritten(value string) {
	for n := range r.allNodes {
		n.AwaitReleaseWritten(value)
	}
}

// HasPendingReleases reports whether any shard has a release to repeat.
func (r *Router) HasPendingReleases() bool {
	for n := range r.allNodes {
		if n.HasPendingReleases() {
			return true
		}
	}
	return false
}

// BusyUntil returns the latest [Node.BusyUntil] of all shards.
func (r *Router) BusyUntil() time.Time {
	var until time.Time
	for n := range r.allNodes {
		until = latest(until, n.BusyUntil())
	}
	return until
}

// Flush is [Node.Flush] on all shards at once.
func (r *Router) Flush(ctx context.Context) {
	var flushes sync.WaitGroup
	for _, n := range r.shardNodes() {
		flushes.Go(func() { n.Flush(ctx) })
	}
	r.Node.Flush(ctx)
	flushes.Wait()
}

// Rest is [Node.Rest] on all shards.
func (r *Router) Rest(onWake func()) bool {
	r.shardsMu.Lock()
	r.onWake = onWake
	r.shardsMu.Unlock()
	allRest := true
	for n := range r.allNodes {
		allRest = n.Rest(onWake) && allRest
	}
	return allRest
}

// Close is [Node.Close] on all shards at once.
func (r *Router) Close() {
	r.shardsMu.Lock()
	shards := r.shards
	r.shards = nil
	r.shardsMu.Unlock()
	var closes sync.WaitGroup
	for _, s := range shards {
		closes.Go(s.node.Close)
	}
	r.Node.Close()
	closes.Wait()
	r.retiring.Wait()
}
