package sim

import (
	"syscall"

	"github.com/quorumlock/redlock/node"
)

// link is the simulated network path from one Locker to one node. It implements node.Client, and carries the Locker's
// connections and its subscription. Each link schedules its events at nanoseconds that are reserved for it (see
// tickPeriod), so that events of different links do not coincide.
type link struct {
	network *network
	process *process
	// ledger belongs to the Locker that uses the link.
	ledger *ledger
	master *master
	// id identifies this link, and firstID the first link of the same Locker. Both are below tickPeriod.
	id, firstID uint64
	conditions  conditions
	// boot is the master's boot number when the link was created.
	boot int
	// mayLeaveKeys exempts the link from the check for leftover keys. It is set, for example, when traffic on the link
	// is lost, held back or duplicated.
	mayLeaveKeys bool
	// hasCopiedLock is true if a catch-up has copied one of the Locker's long locks to the master.
	hasCopiedLock bool
	// lockerID is the prefix of all values of the Locker. It is empty until the Locker has sent a value.
	lockerID string

	// connsOpened counts the connections that were created.
	connsOpened uint64
	// resets counts the resets of the link. Each breaks all connections that were open.
	resets int
	// inFlight holds the batches for which the client still waits.
	inFlight []*batch
}

func (l *link) Target() node.Target { return node.Target{Name: l.network.addrs[l.master.number-1]} }
func (l *link) Closed() bool        { return false }
func (l *link) Close()              {}

func (l *link) Connect() node.Conn {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.connsOpened++
	c := &conn{link: l, number: l.connsOpened}
	if hasDuplexConns(l.network.plan) {
		return duplexConn{c}
	}
	return c
}

// tickPeriod is the number of nanoseconds between two ticks of a link. A tick is a time that equals the link's id
// modulo tickPeriod, and all events of the link happen at its ticks. So up to tickPeriod links never share a tick.
const tickPeriod = 1024

// nextTick returns the first tick of the link that is not before at.
func (l *link) nextTick(at int64) int64 {
	return at + int64((l.id+tickPeriod-uint64(at)%tickPeriod)%tickPeriod)
}

// schedule arranges for run to be called at nextTick(at). The argument tie orders simultaneous events (see event).
func (l *link) schedule(at int64, tie uint64, run func()) { l.scheduleUnless(at, tie, nil, run) }

// scheduleUnless is like schedule, but the event may be dropped once *obsolete is true.
func (l *link) scheduleUnless(at int64, tie uint64, obsolete *bool, run func()) {
	l.network.schedule(&event{at: l.nextTick(at), scheduledAt: l.network.now(), tie: tie, run: run, obsolete: obsolete})
}

// deferIfStopped reports whether the process is stopped. If so, it arranges for run to be called when the process
// resumes.
func (l *link) deferIfStopped(run func()) bool {
	if l.process.resumed == nil {
		return false
	}
	l.mayLeaveKeys = true
	l.process.onResume = append(l.process.onResume, func(turn int) {
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		l.schedule(l.network.now()+int64(turn+1)*tickPeriod, uint64(turn), run)
	})
	return true
}

// dropsRequests reports whether a partition or an outage drops the link's requests to m.
func (l *link) dropsRequests(m *master) bool {
	return m.cuts.in+l.process.cuts[m.number].in+l.conditions.cuts(l.network.now()).in > 0
}

// dropsReplies reports whether a partition or an outage drops the replies of m on the link.
func (l *link) dropsReplies(m *master) bool {
	return m.cuts.out+l.process.cuts[m.number].out+l.conditions.cuts(l.network.now()).out > 0
}

// isUnreachable reports whether the master is paused, or partitioned in either direction.
func (l *link) isUnreachable() bool {
	return l.master.stopped || l.dropsRequests(l.master) || l.dropsReplies(l.master)
}

// reset breaks all connections of the link except its subscription, and fails the batches in flight.
func (l *link) reset() {
	l.resets++
	for _, b := range l.inFlight {
		// A connection has no master until its first batch is sent.
		if b.conn.master != nil {
			b.fail(syscall.ECONNRESET)
		}
	}
}

// hangUp breaks all connections of the link, including its subscription.
func (l *link) hangUp() {
	l.reset()
	for channel, sub := range l.master.subscriptions {
		if now := l.network.now(); sub.link == l {
			delete(l.master.subscriptions, channel)
			sub.deliver(now+l.conditions.replyDelay(uint64(now)), notification{err: syscall.ECONNRESET})
		}
	}
}
