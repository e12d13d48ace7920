package redlock

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/limits"
	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/engine"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/node"
)

// Locker acquires and manages locks on a quorum of nodes. It is safe for concurrent use. Create one Locker per set of
// nodes, and call [Locker.Close] when it is no longer needed.
//
// If a Locker becomes unreachable without being closed, it is closed automatically a few seconds after the garbage
// collector detects it. This cleanup waits until all calls have returned, no locks are held, and their keys have been
// released or have expired. A reachable [Lock] or [Semaphore] keeps its Locker open. A Locker that is referenced by its
// observer, logger or hooks also remains open, and must be closed explicitly.
type Locker struct {
	_ noCopyOrCompare
	//lint:ignore U1000 Package opaque reaches this field through its promoted method.
	engineBox
}

type engineBox = opaque.Box[engine.Ref]

// noCopyOrCompare keeps programs from comparing a struct by value, and lets go vet report a copy. As the first field
// it takes no space.
type noCopyOrCompare struct {
	_ [0]func()
	_ [0]sync.Mutex
}

func (l *Locker) engine() *engine.Engine { return opaque.Pointer(l).Engine() }

func (l *Locker) acquirer() *acquire.Acquirer { return opaque.Pointer(l).Acquirer() }

// group returns the nodes of l. The result does not keep l open, so the caller needs runtime.KeepAlive: see engine.Ref.
func (l *Locker) group() *broadcast.Group { return l.acquirer().Group }

// errNoClients is the error for an empty list of clients.
var errNoClients = errors.New("no nodes: pass at least one client (typically three or five)")

var errNilClient = errors.New("the client is nil")

// New creates a Locker from go-redis clients, each connected to an independent master. It accepts a redis.Client for
// each node, which may use Sentinel, TLS or hooks. For a ClusterClient, use [NewUniversal] instead. New treats a
// ClusterClient as a single node, and accepts it only with [WithBestEffort] or with both [WithoutRestartGuard] and
// [WithoutFencing].
//
// A node may also be one endpoint in front of a master and its replicas. A failover can then result in two holders
// unless it meets [additional conditions].
//
// New checks the identity of every node and can return the following errors:
//
//   - [ErrDuplicateNode] if a node is listed twice.
//   - [ErrConfig] if there are no clients, or more than 1,000.
//   - [ErrConfig] if a client is a Ring or MultiDBClient and WithBestEffort is not set. These clients automatically
//     reroute keys to other servers.
//   - [ErrConfig] if a hook that the Locker would run panics on a sample command. The command is not sent to a server.
//   - [ErrConfig] if a hook rewrites the keys of single commands but not of pipelines, unless [WithNamespace] supplies
//     the missing prefix.
//   - [ErrConfig] if other clients of a node are configured with a different number of nodes.
//   - [ErrConfig] if too few nodes are eligible to vote to form a quorum. Replicas, for example, cannot vote.
//
// An unreachable node does not cause an error. It is included in the node count and is used once it recovers. Nodes
// that cannot vote are treated like unreachable nodes, as long as they are a minority. A [NodeDown] event reports the
// problem with each node.
//
// # Connections
//
// The caller retains ownership of the clients: the Locker does not modify them, and [Locker.Close] leaves them open.
// Instead of using a redis.Client's connection pool, the Locker opens a dedicated connection to each node with the
// client's options. It opens a second connection for pub/sub while a call is waiting for a lock.
//
// Close the Locker before closing its clients. Once a client is closed, its node can no longer grant or renew locks. As
// soon as the Locker holds no locks, it stops monitoring that node and closes its connections to it. With Sentinel, one
// connection remains open, because a closed client cannot rediscover its master.
//
// # Hooks and wrapped clients
//
// Add hooks before calling New, because hooks added later may not run. Hooks are called for every connection attempt
// and for the Locker's requests, which are sent as pipelines without a caller's context. They are not called for
// periodic health checks on an open connection, but a master with replicas gets a new connection every 5 s. A prefix
// that hooks add to every key acts as a namespace. If a client has a tracing hook, use [WithoutHooks].
//
// New also accepts a custom struct or AutoPipeliner that wraps a supported client (see [node.Unwrap]), but logs a
// warning, because all requests then use that client's connection pool and hooks. As with redsync, pool exhaustion can
// cause a lock to be lost, and waiters poll instead of being notified. Never add a hook that rewrites keys after
// calling New: the Locker would not detect it, and two clients could hold the same lock.
//
// # Startup time
//
// An unresponsive node delays New by at most two node timeouts (see [WithNodeTimeout]). A slow node that responds to
// each request within the timeout delays New by at most eight node timeouts.
//
// If a node's quarantine has ended, New completes the node's catch-up before returning (see "Restarts" in the package
// documentation). This takes a few round trips, and at most eight additional node timeouts. As a result, restarted
// nodes resume voting even if all clients are short-lived processes.
//
// [additional conditions]: https://github.com/quorumlock/redlock/blob/main/docs/safety.md#failover-behind-one-endpoint
func New(clients []redis.UniversalClient, opts ...Option) (*Locker, error) {
	if err := checkNodeCount(len(clients)); err != nil {
		return nil, err
	}
	s, faults := resolveOptions(opts)
	if len(clients) == 0 {
		faults = append(faults, errNoClients)
	}
	faults = append(faults, s.CheckNodeNames(len(clients))...)
	review := clientReview{settings: &s}
	for i, client := range clients {
		err := checkClientType(&s, client)
		if err == nil {
			err = review.checkNode(client)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, err))
		}
	}
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	l, err := newLocker(s, len(clients), func(i int, options nodeapi.Options) nodeapi.Node {
		return nodeOfClient(&s, clients[i], options)
	})
	return review.logWarnings(l, err)
}

// NewClients is like [New], but accepts clients from libraries other than go-redis; see [node.Client]. Unlike New, it
// takes ownership of the clients, and [Locker.Close] closes them.
func NewClients(clients []node.Client, opts ...Option) (*Locker, error) {
	if err := checkNodeCount(len(clients)); err != nil {
		return nil, err
	}
	s, faults := resolveOptions(opts)
	if len(clients) == 0 {
		faults = append(faults, errNoClients)
	}
	faults = append(faults, s.CheckNodeNames(len(clients))...)
	for i, client := range clients {
		if isNil(client) {
			faults = append(faults, fmt.Errorf("node %d: %w", i+1, errNilClient))
		}
	}
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	return newLocker(s, len(clients), func(i int, options nodeapi.Options) nodeapi.Node {
		if maker, ok := clients[i].(nodeMaker); ok {
			return maker.NewNode(options)
		}
		return transport.NewRouter(clients[i], options)
	})
}

// nodeMaker is a Client that makes its own node. Only this module can implement it: the simulation orders simultaneous
// events, tests inject faults, and the benchmark command opens addresses that it has already parsed.
type nodeMaker interface {
	NewNode(nodeapi.Options) nodeapi.Node
}

// checkNodeCount returns ErrConfig if a Locker would have too many nodes.
func checkNodeCount(count int) error {
	if err := limits.CheckCount("nodes", count, limits.Nodes); err != nil {
		return errs.Detail(ErrConfig, err)
	}
	return nil
}

// newLocker makes a Locker that creates its nodes with newNode, and closes them when it is closed.
func newLocker(s settings.Locker, nodeCount int, newNode engine.NodeFactory) (*Locker, error) {
	config := engine.Config{Settings: s, NewNodeError: newNodeError, NewUnreleasedError: newUnreleasedError}
	ref, err := engine.New(config, nodeCount, newNode)
	if err != nil {
		return nil, err
	}
	return opaque.Wrap[Locker](ref), nil
}

// isNil reports whether v is nil, or is an interface that holds a nil pointer.
func isNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || (value.Kind() == reflect.Pointer && value.IsNil())
}

// Close stops the Locker. It cancels the contexts of held locks, and keeps renewing the locks for up to 2 s while it
// waits for their holders to unlock them. Only Unlock frees a lock: a lock that is still held then is left to expire,
// because its holder may still be working. Use [Locker.Shutdown] to allow more time. Other calls return [ErrClosed].
// Close also closes clients created by [Open] or passed to [NewClients], but not clients passed to [New].
//
// Close retries any releases that failed earlier, and waits for the releases as long as any node is responding.
// Unresponsive nodes delay Close by at most two node timeouts, or three if other calls are still in progress.
//
// Close returns an [*UnreleasedError] that names the locks that it left to expire. It omits a lock that keeps its running
// [MinHold], unless a [Lease] outlasts that hold by more than [Locker.MaxTTL]. It also names a lock whose release failed,
// if the lock may remain unavailable for longer than the MaxTTL. For keys on a minority, see [ReleaseAbandoned].
//
// Close can be called more than once. Every call blocks until the Locker has shut down, even if Shutdown was called
// first, and returns the same result. A call from an observer, a logger or a function passed to Do does not deadlock,
// but may keep a holder from unlocking in time. Close waits up to two seconds each for the observer and the logger to
// process pending output, but does not wait for a callback that has been blocked for 250 ms.
func (l *Locker) Close() error {
	return l.engine().Close()
}

// Shutdown is like [Locker.Close], but waits longer. If ctx has a deadline, Shutdown renews the held locks and waits for
// Unlock until ctx is done, and for at least 2 s. A context without a deadline does not prolong this wait.
//
// Shutdown also keeps retrying during an outage. It retries every release that a quorum has not yet confirmed, including
// releases from earlier Unlock or Do calls and rollbacks of failed acquisitions. It stops retrying when the locks are
// free, the nodes reject the releases with a permanent error, or ctx is cancelled. It does not wait for a minority of
// nodes that are down.
//
// Shutdown returns an [*UnreleasedError] as Close does, but lists every failed release, regardless of its TTL. If ctx
// was cancelled, the error also matches ctx.Err(). Even with a cancelled context, Shutdown performs all the work of
// Close and takes just as long. Releases cannot be retried after Close has returned.
func (l *Locker) Shutdown(ctx context.Context) error {
	return l.engine().Shutdown(ctx)
}
