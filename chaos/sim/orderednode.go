package sim

import (
	"hash/fnv"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/stage"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

func (n *network) connect(owner *locker, opts []redlock.Option) (*redlock.Locker, func(), error) {
	var clients []node.Client
	n.mu.Lock()
	p := owner.process
	firstIndex := len(n.links)
	for _, m := range n.masters {
		l := &link{
			network: n, process: p, ledger: owner.ledger, master: m, boot: m.boot,
			id: uint64(len(n.links)+1) % tickPeriod, firstID: uint64(firstIndex+1) % tickPeriod,
		}
		l.conditions = generateConditions(n.plan, p.number, l.id)
		n.links = append(n.links, l)
		clients = append(clients, l)
	}
	links := n.links[firstIndex:]
	retry := workload.Retry(mix(n.plan.Seed, uint64(len(n.links))))
	n.mu.Unlock()
	if n.plan.Work == "any" && p.number > 0 && len(n.plan.TTLs) == 0 {
		// In the workload that uses the whole library, each process has a different TTL.
		opts = append(opts, redlock.WithTTL(time.Duration((1+fraction(n.plan.Seed, 13, uint64(p.number)))/2*float64(n.plan.MaxTTL))))
	}
	if !n.plan.DefaultTimeout {
		opts = append(opts, redlock.WithNodeTimeout(n.nodeTimeout))
	}
	opts = append(opts, redlock.WithRetry(retry), settings.WithSuspensions[redlock.Option](n.suspended))
	locker, err := redlock.NewClients(clients, opts...)
	return locker, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !p.dead() && !owner.mayLeaveKeys && links[0].lockerID != "" {
			links[0].schedule(n.now()+int64(2*n.nodeTimeout), 0, func() { n.recordLeftovers(links) })
		}
	}, err
}

// recordLeftovers records the keys that a closed Locker has left on the nodes. Once its releases have had time to
// arrive, a Locker must have no key on any node that has answered it throughout (C3). The exceptions are the
// keys of the locks that were not unlocked in time.
func (n *network) recordLeftovers(links []*link) {
	for _, l := range links {
		if l.toleratesLeftovers(links) {
			continue
		}
		for _, key := range l.master.heldKeysExcept(links[0].lockerID, l.ledger.abandonedValues()) {
			n.record(history.Record{
				Kind: history.Leftover, Client: l.process.number, Nodes: []int{l.master.number}, Name: key, Text: "after its client had exited",
			})
		}
	}
}

// orderedNode wraps the node of a Locker to make its batches reproducible. Goroutines that wake at the same moment run
// in random order, so their requests could end up in one batch or in two. So orderedNode sorts simultaneous requests by
// a key that it derives from their content, and passes each on at a separate tick. It spreads simultaneous replies over
// separate ticks too.
type orderedNode struct {
	nodeapi.Node
	link *link
	// skew is the error of the wall clock of the process.
	skew time.Duration

	// sentAt is the time of the latest request.
	sentAt int64
	// sent counts the requests at sentAt, by ordering key.
	sent map[uint64]uint64
	// acquires holds the ordering key of each acquire at sentAt, by value.
	acquires map[string]uint64
	// polls holds the ordering key of each poll at sentAt, by lock key.
	polls map[string]uint64
	// repliedAt is the time of the latest reply.
	repliedAt int64
	// earlierReplies counts the replies at repliedAt that preceded the latest reply.
	earlierReplies uint64
}

// NewNode creates the node of a Locker (see redlock.NewClients). Each node starts at a tick of its own link, so that
// the periodic checks of idle servers never coincide.
func (l *link) NewNode(o nodeapi.Options) nodeapi.Node {
	// Only the restart guard uses the lag.
	if l.network.plan.Guard {
		o.Lag = stage.Beside(l.network.plan)
	}
	// The node must time out before any caller that also waits for one node timeout.
	o.Timeout -= 8 * tickPeriod
	time.Sleep(time.Duration(l.nextTick(l.network.now()+1) - l.network.now()))
	return &orderedNode{
		Node: transport.NewRouter(l, o), link: l, skew: processSkew(l.network.plan, l.process.number),
		sent: make(map[uint64]uint64), acquires: make(map[string]uint64), polls: make(map[string]uint64),
	}
}

// processSkew returns the error of the wall clock from which a process proposes tokens. The clocks of clients need not
// agree, so the error can be hours. It is small only if the clocks of nodes jump and a node that has lost its data may
// be unable to read the tokens of enough others. In that case tokens depend on all clocks.
func processSkew(p fault.Plan, process int) time.Duration {
	f := fraction(p.Seed, 7, uint64(process)) - 0.5
	switch {
	case process == 0:
		return 0
	case !canRecoverTokens(p) && fault.Has(p, fault.Jump):
		return time.Duration(f * float64(p.TTL))
	}
	return time.Duration(f * f * f * float64(20*time.Hour))
}

func (o *orderedNode) SendShared(req *protocol.Request, _ time.Time, handler protocol.ReplyHandler, index int) {
	o.Send(*req, func(reply protocol.Reply) { handler.HandleReply(index, reply) })
}

func (o *orderedNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n := o.link.network
	n.mu.Lock()
	defer n.mu.Unlock()
	now, op := n.now(), req.Op
	if value := ownValue(req); len(value) > protocol.LockerIDLength {
		o.link.lockerID = value[:protocol.LockerIDLength]
	}
	// A token that was proposed from the clock gets the skew of the process and the time spent suspended. A proposal
	// that derives from an earlier token stays unchanged.
	proposes := op == protocol.OpAcquire || op == protocol.OpAcquireAll || op == protocol.OpResume || op == protocol.OpHandoff
	if proposes && req.Token == uint64(time.Now().UnixMicro()) {
		req.Token += uint64((o.skew + n.suspendedFor).Microseconds())
	}
	if op == protocol.OpHandoff {
		// A handoff and a release of the same value share an ordering key, so that they stay in order.
		op = protocol.OpRelease
	}
	if now != o.sentAt {
		o.sentAt = now
		clear(o.sent)
		clear(o.acquires)
		clear(o.polls)
	}
	orderingKey := o.keepRequiredOrder(req, mix(n.identify(req), uint64(op))<<8)
	forward := n.withoutMutex(func() {
		o.Node.Send(req, func(r protocol.Reply) { o.deliverReply(r, done) })
	})
	if !o.link.deferIfStopped(forward) {
		// The request waits for a later tick, so that it coincides with no other event of the node.
		o.link.schedule(now+1, orderingKey+o.sent[orderingKey], forward)
	}
	// The count keeps requests with the same ordering key in the order in which they were sent.
	o.sent[orderingKey]++
}

// ownValue returns a value in a request that surely belongs to the Locker that sends it, or "". A catch-up also asks
// about the values of other Lockers, and releases them.
func ownValue(req protocol.Request) string {
	switch req.Op {
	case protocol.OpAcquire, protocol.OpResume, protocol.OpPoll, protocol.OpHandoff:
		return req.Value
	case protocol.OpAcquireAll:
		return req.All[0].Value
	}
	return ""
}

// keepRequiredOrder returns the key by which a request is ordered among simultaneous requests. A release gets the key of
// its acquire, which it must not overtake (see nodeapi.Node). A handoff gets the key of a preceding poll, which restores
// the queue entry of a call that hands the lock off. Any other request keeps its own key.
func (o *orderedNode) keepRequiredOrder(req protocol.Request, own uint64) uint64 {
	switch req.Op {
	case protocol.OpAcquire:
		o.acquires[req.Value] = own
	case protocol.OpAcquireAll:
		for _, entry := range req.All {
			o.acquires[entry.Value] = own
		}
	case protocol.OpRelease:
		if ofAcquire, found := o.acquires[req.Value]; found {
			return ofAcquire
		}
	case protocol.OpPoll:
		o.polls[req.Key] = own
	case protocol.OpHandoff:
		if ofPoll, found := o.polls[req.Key]; found {
			return ofPoll
		}
	}
	return own
}

// identify maps the random value in a request to a number that is the same in every run. The number is a hash of the
// lock's key and the time of the value's first request. That suffices because no two attempts begin at the same time.
func (n *network) identify(req protocol.Request) uint64 {
	value, key := req.Value, req.Key
	if len(req.All) > 0 {
		value, key = req.All[0].Value, req.All[0].Key
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	if req.Op == protocol.OpPoll {
		// The Value of a poll is the Locker's ID, which is the same in all its polls.
		return mix(h.Sum64(), uint64(req.Slots))
	}
	if value == "" {
		return h.Sum64()
	}
	if _, known := n.valueIDs[value]; !known {
		n.valueIDs[value] = mix(h.Sum64(), uint64(n.now()))
	}
	return n.valueIDs[value]
}

// deliverReply passes a reply to the Locker. The replies of one batch are delivered at separate ticks, and none is
// delivered while the process is stopped.
func (o *orderedNode) deliverReply(reply protocol.Reply, done func(protocol.Reply)) {
	n := o.link.network
	n.mu.Lock()
	defer n.mu.Unlock()
	o.earlierReplies++
	if n.now() != o.repliedAt {
		o.repliedAt = n.now()
		o.earlierReplies = 0
	}
	deliver := n.withoutMutex(func() { done(reply) })
	switch {
	case o.link.deferIfStopped(deliver):
	case o.earlierReplies > 0:
		o.link.schedule(o.repliedAt+1, o.earlierReplies, deliver)
	default:
		deliver()
	}
}

// suspended returns how long the machine of the clients has been suspended.
func (n *network) suspended(time.Time) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.suspendedFor
}
