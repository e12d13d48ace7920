package redlock

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Option is an option of a Locker.
type Option func(*config)

// config is the struct that an Option modifies.
type config struct{ settings.Locker }

// resolveOptions applies opts to the default settings. It returns the result, and an error for each invalid option.
func resolveOptions(opts []Option) (settings.Locker, []error) {
	c := config{settings.Defaults()}
	for _, opt := range opts {
		if opt != nil {
			opt(&c)
		}
	}
	faults := c.Resolve()
	return c.Locker, faults
}

// WithTTL sets how long a lock lives on the nodes; the default is 10 s. A lock is renewed
// about every third of its TTL. If a holder crashes, the next one waits up to a TTL.
//
// The TTL can also set the quarantine: the time for which a new or restarted node grants no lock to
// any client. If this Locker is the first to ask new nodes for a lock, a TTL from 10 s to a minute
// becomes their quarantine, also for later restarts as long as some node keeps its data. Any other TTL
// gives 10 s. [WithMaxTTL] and [WithMinQuarantine] change that.
func WithTTL(d time.Duration) Option {
	return func(c *config) { c.TTL = d }
}

// WithMaxTTL sets the longest TTL or Lease that this Locker asks for. By default there is no limit,
// except with [NewNodes] and the restart guard, where the limit is the Locker's TTL. The limit does not
// apply to [MinHold].
//
// If no node has a MaxTTL yet (see [Locker.MaxTTL]), the first Locker that asks for a lock sets it: to d, or
// without this option to its TTL, or to 10 s if that TTL is above a minute. The nodes get at least 10 s, or
// the value of [WithMinQuarantine] if that is less. [Locker.Bootstrap] takes d as it is. New and restarted
// nodes grant no lock for a MaxTTL.
func WithMaxTTL(d time.Duration) Option {
	return func(c *config) { c.MaxTTL = d }
}

// WithMinQuarantine sets the shortest quarantine, which is the time for which a node that may have
// forgotten locks has no vote. It matters if the MaxTTL of the fleet is shorter than d. The default
// is 10 s. Locks of up to that length are safe even if all nodes lose all their data.
// A round that takes longer than d does not count as won.
//
// A lower value is meant for tests that restart nodes in real time. All clients of the nodes must
// then use the same value.
func WithMinQuarantine(d time.Duration) Option {
	return func(c *config) { c.MinQuarantine = d }
}

// WithoutRestartGuard lets a node vote even if it may have forgotten locks. Then two
// clients can hold the same lock after a node restarts empty or is flushed. A node that
// lost a lock does not get it back while the lock is held. A token may also be smaller
// than an earlier one, since a node that forgot its counters does not ask the others:
// tokens then rise only as far as the clocks of the clients agree.
//
// Use it for tests and development: a throw-away Redis then grants locks at once.
// [Open] also takes it from the URLs, as ?guard=off. In production it is only for nodes that are
// known never to forget. For a server that is refused even so, see [WithBestEffort].
//
// One such Locker voids the guard for all other clients of its nodes: see [NodeGuardBypassed].
func WithoutRestartGuard() Option {
	return func(c *config) { c.RestartGuard = false }
}

// WithWitnessGuard lets the restart guard work on servers whose scripts may not call INFO, such as Redis
// Cloud, Redis Enterprise and Azure Managed Redis. [Open] also takes it from a URL, as ?guard=witness.
// Other servers keep the usual guard, and [WithoutRestartGuard] still switches the guard off.
//
// On such a server the guard notices a restart or failover by the encoding of a key, the witness. That
// rests on a detail of Redis which no service promises, and it has not been run on those services. Try a
// failover before you rely on it: docs/servers.md says how, and what is promised.
func WithWitnessGuard() Option {
	return func(c *config) { c.WitnessGuard = true }
}

// WithoutFencing switches fencing tokens off, so that [Lock.Token] returns 0.
func WithoutFencing() Option {
	return func(c *config) { c.Fencing = false }
}

// WithBestEffort is for locks that only save duplicate work. It promises what redsync promises, and takes any server
// that redsync can use: a cache that evicts keys, an old Redis or miniredis, a user without INFO, any Sentinel set-up,
// a cluster, a Ring, or a proxy such as twemproxy. The first lock is granted at once. [Open] also takes it from the URLs,
// as ?guard=best-effort.
//
// The price: a restart, a failover or an eviction can give one lock to two clients, until the first one's next renewal
// fails. And there are no tokens, so the fences of package leader refuse such a lock. The option includes
// [WithoutRestartGuard] and [WithoutFencing].
//
// The key of a lock is its name, also on a cluster. So it excludes redsync and redislock there, but not a Locker with
// cluster voters: see [NewCluster].
//
// Where the keys are on several servers, waiters retry instead of being woken, [Locker.List] fails, and the names of a set
// need a common {tag}. Behind a proxy that spreads keys, sets and semaphores fail at once.
func WithBestEffort() Option {
	return func(c *config) { c.BestEffort = true }
}

// WithObserver calls f for each Event. f is called from many goroutines and must not
// block. By default there is no observer. Two modules make metrics from the events:
// github.com/quorumlock/redlock/otel for OpenTelemetry, which also makes spans, and
// github.com/quorumlock/redlock/prometheus.
func WithObserver(f func(context.Context, Event)) Option {
	return func(c *config) { c.Events.Observer = adaptObserver(f) }
}

// WithRevocation makes a holder learn at once that [Locker.ForceUnlock], or the command `redlock
// unlock`, has taken its lock away. The lock then counts as lost. Without this option the holder
// learns of the loss from its next renewal, up to a third of the TTL later. The option costs a
// subscription on every node for as long as a lock is held.
func WithRevocation() Option {
	return func(c *config) { c.Revocation = true }
}

// WithDrift sets by how much the clocks of nodes and holder may differ in rate. The default is
// 0.01, which is 1 %. A lock is valid for its TTL, minus this fraction of the TTL, minus 2 ms. With
// a factor above a third, a lock is renewed after half of that validity, which is sooner than after
// a third of its TTL.
func WithDrift(factor float64) Option {
	return func(c *config) { c.DriftFactor = factor }
}

// WithNodeTimeout sets how long a node may be silent while a request waits, whatever time-outs its
// client has. d must be longer than a round trip. More than 10 years count as 10 years.
//
// Without this option the node timeout is a twentieth of the TTL, but at least 10 ms and at most 250 ms.
// And as long as no majority has voted, a silent node then gets up to a third of the TTL and at most 3 s,
// within the call's context and [Wait]. So calls outlast a short stall of the only server, or of a
// majority. With this option, d is the limit in every case.
//
// Nodes given to [NewNodes] put a time limit on their requests themselves. If their limit is longer
// than the default, pass it as d. Otherwise the Locker takes their slow answers for a sign of
// overload.
func WithNodeTimeout(d time.Duration) Option {
	return func(c *config) { c.NodeTimeout = d }
}

// WithKeyPrefix puts s before every name to make its key. The default is no prefix.
func WithKeyPrefix(s string) Option {
	s = strings.Clone(s)
	return func(c *config) { c.Keys.Prefix = s }
}

// WithNamespace puts namespace, such as "shop:", before every key and channel that the Locker uses: those
// of its locks, and the library's own. A Redis user with the ACL patterns ~shop:* &shop:* then needs no
// others. Teams with different namespaces share nothing on their servers, not even the number of nodes or
// the MaxTTL. The default is no namespace. [Open] also takes it from the URLs, as ?namespace=shop:.
//
// The key of a lock is the namespace, the prefix of [WithKeyPrefix], and the name. Clients that reach the same
// key without the namespace are excluded from it, but the restart guard and the order of tokens hold only
// within one namespace. docs/operations.md says how to move into a namespace.
//
// Nodes for [NewNodes] need the same namespace in their [node.Rules].
func WithNamespace(namespace string) Option {
	namespace = strings.Clone(namespace)
	return func(c *config) { c.Keys.Namespace = keyspace.Namespace(namespace) }
}

// WithRetry sets the back-off after a failed attempt. attempt counts from 1 and has no upper limit.
// The default grows from 2 ms to 100 ms, and varies at random by half up or down. Let yours vary
// too, so that clients that have collided do not collide again.
//
// A waiting Lock is normally woken by the nodes. A holder of another library, such as redsync, wakes
// nobody. Behind it the calls of one Locker ask together after each back-off, and at least once a
// second. So backoff may run on any goroutine: it must return at once, and not use the Locker.
//
// A waiting Lock also backs off while too few nodes vote, or if it cannot use pub/sub. The
// back-off ends early if the replies have shown that the holder's TTL runs out before. During an
// outage the calls of one Locker retry one at a time, with the back-off (at most a second) between
// them. Extend backs off too, for at most a quarter of the validity that is left. So does TryLock,
// for at most a node timeout, when several clients try at the same moment.
func WithRetry(backoff func(attempt int) time.Duration) Option {
	return func(c *config) { c.Backoff = backoff }
}

// WithEarlyUnlock lets [Lock.Unlock] return as soon as the release has been sent, without the
// answers of the nodes. That saves a round trip, which matters if the nodes are far away. Unlock
// then does not report whether the release was confirmed, or whether the lock was lost at the last
// moment. With a ctx that has ended, and while a [MinHold] lasts, Unlock waits for the nodes as
// usual. A program that exits right after Unlock should close its Locker first.
func WithEarlyUnlock() Option {
	return func(c *config) { c.EarlyUnlock = true }
}

// WithNodeNames sets the names that errors, events and logs use for the nodes of [New],
// [NewClients] or [Open], in the order of the nodes. The default is the address of the client.
// go-redis does not reveal the address of a Sentinel client, so such a node is called "sentinel#3"
// if it is the third in the list.
func WithNodeNames(names ...string) Option {
	copies := make([]string, len(names))
	for i, name := range names {
		copies[i] = strings.Clone(name)
	}
	return func(c *config) { c.NodeNames = copies }
}

// WithLogger sets a logger for what the caller cannot learn from a return value. By default nothing
// is logged. The levels are:
//
//   - Warn: a lock was lost or forgotten; a node is down, is in quarantine, may evict keys, or has
//     caught up without enough of the other nodes; the release at the end of a Do was not
//     confirmed; all nodes are new, so that the first lock has to wait; this Locker bypasses the
//     restart guard of other clients; the Locker has given up a release ([ReleaseAbandoned]), or is overloaded.
//   - Info: a node is back, or has caught up after its quarantine; an overload has ended.
//   - Debug: a token was written back; a renewal has failed and is tried again.
//
// Lines are written in the background, so a logger that blocks costs no lock. Up to 65,536 lines wait
// for it. Further ones are dropped, and a warning says how many. [Locker.Close] waits for the last lines.
// The handler gets context.Background, since the call that a line is about may have returned.
func WithLogger(l *slog.Logger) Option {
	return func(c *config) { c.Events.Logger = l }
}
