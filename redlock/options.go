package redlock

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/settings"
)

// Option configures a [Locker]. If an option is given more than once, the last one applies, except for [WithObserver].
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

// WithTTL sets the time to live (TTL) of locks, which is how long the nodes keep a lock that is not renewed. The
// default is 10 s. Locks are renewed at intervals of about one third of the TTL. If a holder crashes, other clients
// wait up to one TTL for the lock to expire.
//
// The TTL can also determine the length of the quarantine, during which a new or restarted node does not grant locks to
// any client. If this Locker is the first to request a lock from new nodes, a TTL between 10 s and one minute becomes
// their quarantine period. This period also applies to later restarts, as long as at least one node retains its data.
// Any other TTL results in a quarantine of 10 s. Use [WithMaxTTL] and [WithMinQuarantine] to override this behaviour.
func WithTTL(d time.Duration) Option {
	return func(c *config) { c.TTL = d }
}

// WithMaxTTL sets the longest TTL or [Lease] that this Locker may request. It does not limit [MinHold]. By default
// there is no limit.
//
// The option also provides the initial value of the fleet's MaxTTL, which determines how long new and restarted nodes
// are quarantined (see [Locker.MaxTTL]). If no node has a MaxTTL yet, the first Locker to request a lock sets the
// MaxTTL to d. Without this option, that Locker uses its TTL, or 10 s if the TTL exceeds one minute. In either case,
// the minimum is 10 s or the value of [WithMinQuarantine], whichever is lower. [Locker.Bootstrap] uses d without
// applying this minimum.
func WithMaxTTL(d time.Duration) Option {
	return func(c *config) { c.MaxTTL = d }
}

// WithMinQuarantine sets the minimum length of a quarantine, during which a node that may have lost locks cannot vote.
// The default is 10 s. The minimum applies when the fleet's MaxTTL is shorter than d. If all clients use this minimum,
// locks with a TTL up to d are safe even if every node loses all of its data. A round of requests that takes longer
// than d is treated as failed.
//
// Lower values are intended for tests that restart nodes in real time. If you lower the value, all clients of the nodes
// must use the same setting.
func WithMinQuarantine(d time.Duration) Option {
	return func(c *config) { c.MinQuarantine = d }
}

// WithoutRestartGuard disables the restart guard, allowing nodes to vote even if they may have lost locks. It is
// intended for testing and development, where it lets a disposable Redis server grant locks immediately. In production,
// use it only with nodes that are known never to lose data. If you use [Open], you can also set this option with the
// ?guard=off URL parameter.
//
// Without the guard, two clients can hold the same lock after a node is flushed or restarts without its data. Held
// locks are not restored on a node that has lost them. Token counters are not recovered from the other nodes either, so
// fencing tokens may decrease; their ordering then depends on how closely the clients' clocks are synchronized.
//
// A single Locker with this option defeats the restart guard for all other clients of the same nodes; see
// [NodeGuardBypassed]. If the Locker reports a server as unsupported even with the guard disabled, see
// [WithBestEffort].
func WithoutRestartGuard() Option {
	return func(c *config) { c.RestartGuard = false }
}

// WithWitnessGuard enables the restart guard on servers that do not allow scripts to call INFO, such as Redis Cloud,
// Redis Enterprise and Azure Managed Redis. Other servers continue to use the standard guard, and [WithoutRestartGuard]
// still disables the guard entirely. If you use [Open], you can also set this option with the ?guard=witness URL
// parameter.
//
// The witness guard detects a restart or failover from the internal encoding of a special key, called the witness. It
// relies on a Redis implementation detail that no managed service guarantees, and it has not been tested on these
// services. Before relying on it, test a failover as described in the [server guide].
//
// The conditions for a failover behind [one endpoint] also apply to the witness guard. Unlike the standard guard, it
// misses a failback to a former master that has not resynchronized.
//
// [server guide]: https://github.com/quorumlock/redlock/blob/main/docs/servers.md#witness-guard
// [one endpoint]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#failover-behind-one-endpoint
func WithWitnessGuard() Option {
	return func(c *config) { c.WitnessGuard = true }
}

// WithoutFencing disables fencing tokens, so [Lock.Token] returns 0.
func WithoutFencing() Option {
	return func(c *config) { c.Fencing = false }
}

// WithBestEffort enables best-effort mode, which is intended for locks that are only used to avoid duplicate work. It
// implies [WithoutRestartGuard] and [WithoutFencing], and the first lock is granted immediately. If you use [Open], you
// can also set this option with the ?guard=best-effort URL parameter.
//
// Best-effort mode provides the same guarantees as redsync and supports the same deployments. These include caches that
// evict keys, older versions of Redis and miniredis, users without permission to call INFO, any Sentinel configuration,
// Redis Cluster, a Ring, and proxies such as twemproxy.
//
// In this mode, a restart, failover or eviction can allow two clients to hold the same lock until the first holder's
// next renewal fails. Locks have no fencing tokens, so package fence and the fencing helpers in package leader
// reject them.
//
// The lock name is used as the key, even on a Redis Cluster. On a cluster, best-effort locks are therefore mutually
// exclusive with redsync and redislock locks, but not with locks that use cluster voters (see [NewCluster]).
//
// When keys are sharded across several servers, waiters poll instead of being notified, [Locker.List] returns an error,
// and all names in a multi-lock must share a hash tag ({tag}). Behind a sharding proxy, multi-locks and semaphores fail
// immediately.
func WithBestEffort() Option {
	return func(c *config) { c.BestEffort = true }
}

// WithObserver registers f to be called for each [Event]. f is called from multiple goroutines and must not block. By
// default there is no observer.
//
// Each use of the option adds an observer, unless f is nil. For each event, the observers are called one after another,
// in the order of the options. A panic in an observer is not recovered.
//
// The github.com/quorumlock/redlock/otel module converts events to OpenTelemetry metrics and spans, and
// github.com/quorumlock/redlock/prometheus converts them to Prometheus metrics.
func WithObserver(f func(context.Context, Event)) Option {
	return func(c *config) {
		if f != nil {
			c.Events.AddObserver(adaptObserver(f))
		}
	}
}

// WithRevocation notifies holders immediately when their lock is removed by [Locker.ForceUnlock] or the
// `redlock unlock` command. The lock is then reported as lost. Without this option, a holder detects the loss at its
// next renewal, up to one third of the TTL later. The option requires a pub/sub subscription on every node for as long
// as a lock is held.
func WithRevocation() Option {
	return func(c *config) { c.Revocation = true }
}

// WithDrift sets the tolerated clock drift: the relative difference between the clock rates of the nodes and the
// holder. The default is 0.01 (1%). The validity period of a lock is TTL - factor*TTL - 2 ms.
//
// If factor is greater than one third, locks are renewed halfway through their validity period, which is earlier than
// the usual third of the TTL.
func WithDrift(factor float64) Option {
	return func(c *config) { c.DriftFactor = factor }
}

// WithNodeTimeout sets the node timeout: how long a node may be unresponsive while a request is pending, regardless of
// the client's own timeouts. It must be longer than a round trip, and is capped at 10 years.
//
// The default is 5% of the TTL, with a minimum of 10 ms and a maximum of 250 ms. While a request is still waiting for a
// majority of the nodes to vote, the default timeout is extended to one third of the TTL (at most 3 s), subject to the
// call's context and [Wait] limit. This allows calls to survive a brief stall of the only server or of a majority of
// the nodes. A timeout set with this option is never extended.
func WithNodeTimeout(d time.Duration) Option {
	return func(c *config) { c.NodeTimeout = d }
}

// WithKeyPrefix sets a prefix that is prepended to each lock name to form its Redis key. By default there is no prefix,
// so a lock name must differ from the keys of your data. All clients of a lock must use the same prefix, so
// adding or changing it later requires downtime. The manual assumes the prefix "lock:". The limit is 64 KiB.
func WithKeyPrefix(s string) Option {
	s = strings.Clone(s)
	return func(c *config) { c.Keys.Prefix = s }
}

// WithMeta sets the default [Meta] for the Locker's locks and permits. Pass a hostname or pod name, so that
// [Locker.Inspect] and the redlock command can identify the holder. It adds no round trips, and is limited to 1024
// bytes. A leader election stores its candidate's identity instead, and the gocron integration stores the hostname.
func WithMeta(s string) Option {
	s = strings.Clone(s)
	return func(c *config) { c.Meta = s }
}

// WithNamespace sets a prefix, such as "shop:", for every key and channel that the Locker uses, including the library's
// internal keys and channels. The Redis user then needs only the ACL patterns ~shop:* &shop:*. Applications in
// different namespaces share no state on the servers, not even the node count or the MaxTTL. By default there is no
// namespace. If you use [Open], you can also set this option with a URL parameter such as "?namespace=shop:". The
// limit is 64 KiB.
//
// A lock's key consists of the namespace, the [WithKeyPrefix] prefix and the lock name, in that order. A held lock also
// excludes clients that use the same key without setting the namespace, but the restart guard and fencing token
// ordering apply only within a namespace. To add a namespace to a running application, follow the
// [migration procedure].
//
// [migration procedure]: https://github.com/quorumlock/redlock/blob/main/docs/operations.md#moving-into-a-namespace
func WithNamespace(namespace string) Option {
	namespace = strings.Clone(namespace)
	return func(c *config) { c.Keys.Namespace = keyspace.Namespace(namespace) }
}

// WithRetry sets the function that computes the backoff after a failed attempt. The attempt number starts at 1 and is
// unbounded. The function may be called from any goroutine, must return immediately, and must not use the Locker.
//
// The default backoff grows from 2 ms to 100 ms, with ±50% jitter. A custom function should also add jitter so that
// competing clients do not collide repeatedly.
//
// Waiters are normally notified by the nodes and do not need to retry. The backoff is used in the following situations:
//
//   - The lock is held through another library, such as redsync, that does not notify waiters. A Locker's waiters poll
//     together after each backoff, and at least once per second.
//   - Lock is waiting and either no quorum is available or pub/sub cannot be used. The backoff is cut short if the
//     nodes' responses show that the holder's TTL expires sooner. During an outage, a Locker's waiters retry one at a
//     time, separated by the backoff, which is capped at one second.
//   - Extend is retrying. The backoff is capped at one quarter of the lock's remaining validity.
//   - TryLock is resolving a tie with other clients. The backoff is capped at the node timeout.
func WithRetry(backoff func(attempt int) time.Duration) Option {
	return func(c *config) { c.Backoff = backoff }
}

// WithEarlyUnlock makes [Lock.Unlock] return as soon as the release has been sent, without waiting for responses. This
// saves a round trip, which is useful when network latency is high. However, Unlock no longer reports whether the
// release was confirmed or whether the lock was lost just before the release.
//
// Unlock still waits for the nodes if its context is already cancelled or a [MinHold] period is in effect. An
// application that exits immediately after Unlock should close its Locker first.
func WithEarlyUnlock() Option {
	return func(c *config) { c.EarlyUnlock = true }
}

// WithNodeNames sets the names used to identify nodes in errors, events and logs. List them in the same order as the
// nodes passed to [New], [NewClients] or [Open]. By default, a node is identified by its client's address. Because
// go-redis does not expose the address of a Sentinel client, Sentinel nodes are identified by position, such as
// "sentinel#3" for the third node. Names must be distinct and not empty, and are limited to 64 KiB.
func WithNodeNames(names ...string) Option {
	copies := make([]string, len(names))
	for i, name := range names {
		copies[i] = strings.Clone(name)
	}
	return func(c *config) { c.NodeNames = copies }
}

// WithLogger sets a logger for conditions that are not reported through return values. By default, nothing is logged.
//
// The following conditions are logged at Warn level:
//
//   - A lock is lost, or is left to expire by [Locker.Close].
//   - A node is down, is quarantined, or may evict keys.
//   - A node caught up after its quarantine using data from too few other nodes (see [NodeSettled]).
//   - The release at the end of Do is not confirmed, or a release is abandoned (see [ReleaseAbandoned]).
//   - The first lock is delayed because all nodes are new.
//   - The Locker bypasses the restart guard that other clients rely on.
//   - The Locker is overloaded.
//   - A lock is blocked by a key without an expiry that this library did not write, such as application data. This is
//     logged once per key, for up to 100 keys.
//
// Info messages report that a node has recovered or caught up after its quarantine, or that an overload has cleared.
// An Info message also gives the [Meta] of a holder that has kept calls waiting for 30 s, or 60 s if it holds a shared
// lock or a permit. Calls that do not wait, such as TryLock, and the candidates in a leader election do not count.
//
// Debug messages report fencing token write-backs (see [TokenWrittenBack]) and failed renewals that will be retried.
//
// Logging is asynchronous, so a blocked logger cannot cause a lock to be lost. Up to 65,536 records are buffered.
// Additional records are dropped, and a warning reports how many. [Locker.Close] waits for the buffer to be flushed.
// The handler receives context.Background, because the call that produced a record may already have returned.
func WithLogger(l *slog.Logger) Option {
	return func(c *config) { c.Events.Logger = l }
}
