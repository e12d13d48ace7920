package redlock

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/locker/acquire"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/engine"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/node"
)

// Locker takes locks on a majority of its nodes. It is safe for concurrent use. A program
// needs one Locker per set of nodes.
//
// A Locker that the program drops without [Locker.Close] closes itself, a few seconds after the garbage
// collector has found it. It first waits until its calls have returned, its locks have ended, and their
// keys are released or have expired. A [Lock] or [Semaphore] keeps its Locker open. So does an observer,
// logger or hook that refers to the Locker: close such a Locker yourself.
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
var errNoClients = errors.New("no nodes: pass at least one client (typically five or three)")

// New makes a Locker from go-redis clients, each connected to one independent master. It accepts a
// redis.Client, which may use Sentinel, TLS or hooks. A ClusterClient belongs in [NewUniversal]: New takes
// it as one node, and only with [WithBestEffort], or [WithoutRestartGuard] and [WithoutFencing].
//
// The caller keeps ownership of the clients: the Locker does not change them, and [Locker.Close]
// leaves them open. The Locker does not use the pool of a redis.Client. It makes its own connection to each
// node with the client's options, and a second connection for messages while a call waits.
//
// Add hooks before New, since later ones may not run. They see the Locker's requests, as pipelines without a caller's
// context, and each of its tries to connect. They do not see the periodic check on an open connection. A prefix that
// they put before every key acts as a namespace. With a hook for tracing, use [WithoutHooks].
//
// A struct of yours around a client, or an AutoPipeliner, is accepted if the client in it is: see [node.Unwrap].
// Everything then goes through its pool and its hooks. As with redsync, a full pool can cost a lock, and waiting
// calls retry instead of being woken. New logs a warning about that. Never add a hook that changes keys after New:
// it would run unnoticed, and a lock could get two holders.
//
// Close the Locker before its clients. A node whose client is closed grants and renews no lock. As
// soon as the Locker holds nothing, it stops checking that node and drops its connections. Behind
// Sentinel one stays open, since a closed client cannot find its master again.
//
// New asks every node for its identity. It returns
//
//   - [ErrDuplicateNode] if a node is listed twice.
//   - [ErrConfig] for a Ring or a MultiDBClient, which move names to another server by themselves,
//     unless the Locker has WithBestEffort.
//   - [ErrConfig] if a hook that the Locker would run panics on a sample command, which no server receives.
//   - [ErrConfig] if other clients of a node list another number of nodes.
//   - [ErrConfig] if so many nodes cannot vote that the others are no majority. A replica cannot
//     vote, for example.
//
// A node that does not answer is not an error. It counts towards the number of nodes, and takes
// part when it is back. A minority of nodes that cannot vote is treated in the same way, and the
// event [NodeDown] says what is wrong with each. A silent node delays New by at most two node
// timeouts. A slow node that answers each step in time delays New by at most eight.
//
// If a node is due to vote again after a quarantine, New lets it catch up before it returns, which
// takes a few round trips and at most eight more node timeouts. So even a program that exits after
// one lock brings a restarted node back.
func New(clients []redis.UniversalClient, opts ...Option) (*Locker, error) {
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
	l, err := newLocker(s, len(clients), func(i int, options node.Options) (*node.Redis, node.Node) {
		n := nodeOfClient(&s, clients[i], options)
		return n, n
	})
	return review.logWarnings(l, err)
}

// NewClients is like [New], for a client library other than go-redis: see [node.Client]. Unlike the
// clients of New, these clients are closed by [Locker.Close].
func NewClients(clients []node.Client, opts ...Option) (*Locker, error) {
	s, faults := resolveOptions(opts)
	if len(clients) == 0 {
		faults = append(faults, errNoClients)
	}
	faults = append(faults, s.CheckNodeNames(len(clients))...)
	for i, client := range clients {
		if isNil(client) {
			faults = append(faults, fmt.Errorf("node %d: the client is nil", i+1))
		}
	}
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	return newLocker(s, len(clients), func(i int, options node.Options) (*node.Redis, node.Node) {
		if maker, ok := clients[i].(nodeMaker); ok {
			return maker.NewNode(options)
		}
		n := node.NewClient(clients[i], options)
		return n, n
	})
}

// nodeMaker is a Client that makes its own node, and may wrap that node. The simulation in the chaos tests uses
// such a wrapper to put simultaneous events in order.
type nodeMaker interface {
	NewNode(node.Options) (owned *node.Redis, used node.Node)
}

// newLocker makes a Locker that creates its nodes with newNode, and closes them when it is closed.
func newLocker(s settings.Locker, nodeCount int, newNode engine.NodeFactory) (*Locker, error) {
	ref, err := engine.New(engineConfig(s), nodeCount, newNode)
	if err != nil {
		return nil, err
	}
	return opaque.Wrap[Locker](ref), nil
}

func engineConfig(s settings.Locker) engine.Config {
	return engine.Config{Settings: s, NewNodeError: newNodeError, NewUnreleasedError: newUnreleasedError}
}

// NewNodes makes a Locker from your own implementations of [node.Node], such as simulated nodes.
// The caller keeps ownership of the nodes. Each node must put a time limit on its requests itself.
//
// With the restart guard, no lock may last longer than [WithMaxTTL], or else the Locker's TTL. Keep that at or below
// the MaxTTL of the nodes: this Locker does not watch them, and so cannot tell a holder that they have lost a longer lock.
func NewNodes(nodes []node.Node, opts ...Option) (*Locker, error) {
	s, faults := resolveOptions(opts)
	if len(nodes) == 0 {
		faults = append(faults, errors.New("no nodes: pass at least one node"))
	}
	if s.NodeNames != nil {
		faults = append(faults, errors.New("WithNodeNames cannot be used with NewNodes, whose nodes provide their own names: remove the option"))
	}
	for i, n := range nodes {
		if isNil(n) {
			faults = append(faults, fmt.Errorf("node %d is nil", i+1))
		}
	}
	if err := errs.Config(faults); err != nil {
		return nil, err
	}
	for i, n := range nodes {
		if reflect.ValueOf(n).Comparable() && slices.Contains(nodes[:i], n) {
			return nil, errs.Detail(ErrDuplicateNode, newNodeError(n.Addr(), errors.New("is listed twice")))
		}
	}
	ref := engine.NewWithNodes(engineConfig(s), nodes)
	return opaque.Wrap[Locker](ref), nil
}

// isNil reports whether v is nil, or is an interface that holds a nil pointer.
func isNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || (value.Kind() == reflect.Pointer && value.IsNil())
}

// Close makes every call that still waits return [ErrClosed], releases all held locks, and stops
// the Locker's goroutines. It also closes the clients of [Open] and [NewClients], but not those of
// [New]. Detached locks and the rest of a [MinHold] stay on the nodes.
//
// Close goes on releasing while any node answers, so thousands of locks on one slow node can take
// seconds. It also repeats the releases that have failed earlier. Nodes that are silent delay it by
// at most two node timeouts; [Locker.Shutdown] waits for them.
//
// If a name may stay taken for longer than the [Locker.MaxTTL], Close returns an [*UnreleasedError].
// Keys that are left are no error if a majority of the nodes is without them: see [ReleaseAbandoned].
//
// Every call of Close waits until the Locker is shut down, also if a Shutdown has begun that, and
// returns the same result. An observer, a logger or the function of a Do may call it. Close waits up
// to two seconds each for the observer and the logger to catch up, but not for a call of either that
// has blocked for a quarter of a second.
func (l *Locker) Close() error {
	return l.engine().Close()
}

// Shutdown is like [Locker.Close], but waits through an outage. It repeats the releases that a
// majority has yet to confirm, also those of an earlier Unlock, Do or failed attempt. It stops when
// their names are free, when the nodes reject them for good, or when ctx ends. A minority of nodes
// that is down is not waited for.
//
// Shutdown returns an [*UnreleasedError] with the names that may still be taken, whatever their TTL.
// If ctx has ended, the error matches ctx.Err() too. Even then Shutdown does all that Close does,
// and takes as long. After a Close has returned, nothing can be repeated any more.
func (l *Locker) Shutdown(ctx context.Context) error {
	return l.engine().Shutdown(ctx)
}
