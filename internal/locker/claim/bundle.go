package claim

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
)

// checksPerNodeTimeout is how often endWhenStuck looks at a bundle. Many bundles in a row may each have a lock on a silent
// shard, and together they must not take so long that the Locker counts as overloaded.
const checksPerNodeTimeout = 20

// maxLocksPerScript limits the renewals in one request, whose script blocks the node for other clients.
const maxLocksPerScript = 256

// MaxBundleSize returns how many extensions may be sent together. Where each needs a request of its own, a full bundle has
// fewer, so that its cost is the same. Otherwise one bundle would take all the room that the backlog has in flight, and the
// renewal of a short lock would wait behind twice as many requests.
func MaxBundleSize(group *broadcast.Group) int {
	if !hasManyServers(group) {
		return maxLocksPerScript
	}
	return protocol.Cost(maxLocksPerScript)
}

// SplitIntoBundles divides extensions that NewExtensionLocked or NewCheckLocked have just prepared into bundles for
// SendBundle. It reorders bids. The bundle with the shortest TTLs is the first, and usually the only one.
func SplitIntoBundles(bids []*Bid) (bundles [][]*Bid) {
	slices.SortStableFunc(bids, compareTTLs)
	for len(bids) > 0 {
		size := 1
		for size < len(bids) && mayShareBundle(bids[0], bids[size]) {
			size++
		}
		bundles = append(bundles, bids[:size])
		bids = bids[size:]
	}
	return bundles
}

func compareTTLs(a, b *Bid) int { return cmp.Compare(a.Request.TTL, b.Request.TTL) }

// mayShareBundle reports whether an extension may join the bundle whose shortest TTL is that of shortest. TTLs may
// differ freely, unless a silent node would then make one of the locks suffer for the other:
//
//   - A request waits out a stall only for as long as its shortest TTL allows (R7). No lock gives up more than half of
//     its stall timeout for that. So even TTLs from milliseconds to days make only a few bundles.
//   - A node does not replace its connection for a brief lock (see package held), and classifies a request by its
//     shortest TTL.
//   - A long extension may stay undecided for seconds during a quarantine (R19), while the others win at once. It would
//     keep their cost in flight, and so stop the backlog.
func mayShareBundle(shortest, b *Bid) bool {
	if b.Request.TTL == shortest.Request.TTL {
		return true
	}
	registry := b.Claims[0].registry
	nodeTimeout := registry.group.Settings.NodeTimeout
	keepsStallTimeout := b.StallTimeout().Limit <= 2*max(shortest.StallTimeout().Limit, nodeTimeout)
	isBrief := func(b *Bid) bool { return b.Request.TTL <= 2*nodeTimeout }
	isLong := func(b *Bid) bool { return registry.mayBeLong(b.Request.TTL) }
	return keepsStallTimeout && isBrief(b) == isBrief(shortest) && isLong(b) == isLong(shortest)
}

// SendBundle sends a bundle that SplitIntoBundles has made. It calls onDecided when all of its extensions are decided,
// or the rest wait for a silent shard. It returns their protocol.Cost.
//
// Each node gets as many of them as possible in one request, which is several times cheaper than one for each. Each
// bid still gets its own reply from each node, and is a round by itself (R12).
func SendBundle(bids []*Bid, onDecided func()) (cost int) {
	group := bids[0].Claims[0].registry.group
	progress := &bundleProgress{decided: make(chan struct{}), onDecided: sync.OnceFunc(onDecided)}
	progress.undecided.Store(int64(len(bids)))
	for _, b := range bids {
		b.bundle = progress
	}

	combined, single := splitOffSingles(group, bids)
	for _, b := range single {
		b.SendExtension()
	}
	if group.Settings.BestEffort && hasManyServers(group) {
		progress.endWhenStuck(group.Settings.NodeTimeout / checksPerNodeTimeout)
	}
	if len(combined) == 0 {
		return len(single)
	}
	whole := newCombinedExtension(group, combined, false)
	for i := range group.Size() {
		whole.splitAndSendTo(i)
	}
	return len(single) + protocol.Cost(len(combined))
}

// bundleProgress finds out when all extensions of one call of SendBundle are decided.
type bundleProgress struct {
	undecided atomic.Int64
	decided   chan struct{}
	onDecided func()
}

func (p *bundleProgress) countDecision() {
	if p.undecided.Add(-1) == 0 {
		close(p.decided)
		p.onDecided()
	}
}

// endWhenStuck calls onDecided after an interval without any decision. Otherwise one silent shard would hold back the
// renewals of all others until its circuit opens.
func (p *bundleProgress) endWhenStuck(interval time.Duration) {
	before := p.undecided.Load()
	if before == 0 {
		return
	}
	time.AfterFunc(interval, func() {
		if p.undecided.Load() == before {
			p.onDecided()
		} else {
			p.endWhenStuck(interval)
		}
	})
}

// hasManyServers reports whether any node is a cluster, a Ring or a proxy.
func hasManyServers(group *broadcast.Group) bool {
	return slices.ContainsFunc(group.Nodes, func(n nodeapi.Node) bool { return !n.HasOneServer() })
}

// splitOffSingles separates the extensions that can be combined into one request from those that need their own.
func splitOffSingles(group *broadcast.Group, bids []*Bid) (combined, single []*Bid) {
	if hasManyServers(group) {
		return nil, bids
	}
	combined = make([]*Bid, 0, len(bids))
	for _, b := range bids {
		if !b.Request.Check {
			combined = append(combined, b)
		} else {
			single = append(single, b)
		}
	}
	if len(combined) == 1 {
		return nil, bids
	}
	// A node that must record the TTLs in use skips those below one that it has just recorded; see extend.lua.
	slices.SortStableFunc(combined, func(a, b *Bid) int { return compareTTLs(b, a) })
	return combined, single
}

// nodeSet is a set of nodes that is safe for concurrent use. Beyond 64 nodes, several share a bit.
type nodeSet struct{ bits atomic.Uint64 }

func nodeBit(i int) uint64 { return 1 << (i % 64) }

func (s *nodeSet) has(i int) bool { return s.bits.Load()&nodeBit(i) != 0 }
func (s *nodeSet) add(i int)      { s.bits.Or(nodeBit(i)) }
func (s *nodeSet) remove(i int)   { s.bits.And(^nodeBit(i)) }
