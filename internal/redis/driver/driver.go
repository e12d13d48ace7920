// Package driver defines the interfaces that the transport requires from a Redis client library.
//
// An adapter for a library implements [Client] and [Conn]. Package goredis is the adapter for
// go-redis. Other adapters live outside this module, and see these types through package node,
// which documents the full contract.
package driver

import (
	"context"
	"time"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Client opens connections and subscriptions to one node. It has the methods of node.Client.
type Client interface {
	Target() Target
	Connect() Conn
	Subscribe(
		ctx context.Context, channel string, maxSilence time.Duration, onSubscribed func(), onMessage func(string),
	) error
	Closed() bool
	Close()
}

// WriteReporter is a Client that reports each write to its connections. It has the method of node.Teller.
type WriteReporter interface {
	Tell(onWrite func())
}

// UnpooledConnector is a Client that can open a new connection on demand. Its ordinary Connect may reuse
// an old one.
type UnpooledConnector interface {
	// ConnectUnpooled returns a connection that is certainly new. Such a connection shows which server is
	// at the node's address now.
	ConnectUnpooled() Conn
}

// PoolUser is a Client whose Connect may return a connection that the application has opened long ago.
type PoolUser interface {
	// CanBypassPool reports whether the client is an [UnpooledConnector] whose connections are really new.
	// The result may change from true to false.
	CanBypassPool() bool
}

// PeerFinder is a Client that can tell where a new connection would lead, without the help of the server.
type PeerFinder interface {
	// FindPeer opens and closes a connection, and returns its remote address.
	FindPeer(ctx context.Context) (string, error)
}

// HelloOmitter is a Client whose library begins each connection with HELLO, and that can leave the command out.
type HelloOmitter interface {
	// OmitHello makes later connections log in with AUTH, as on a server that does not know HELLO.
	OmitHello()
}

// SlotClient is a Client for a node that is one hash slot of a Redis Cluster (R18). Each of its connections leads to
// the server that was last known as the slot's master.
type SlotClient interface {
	HashSlot() HashSlot
}

// HashSlot describes a node that is one hash slot of a Redis Cluster.
type HashSlot struct {
	// Number is from 0 to 16383.
	Number int
	// ClusterNodeTimeout is the cluster-node-timeout of the servers, or 0 if they have to be asked for it.
	ClusterNodeTimeout time.Duration
	// HasSiblings says that other hash slots of the same cluster vote in the same fleet. Such a cluster needs three masters.
	HasSiblings bool
	// Members is nil if the client does not know how to reach the other servers of the cluster.
	Members Members
}

// Members reaches any server of a cluster directly.
type Members interface {
	// Ask asks a server about itself and its cluster, on a new connection. It returns when ctx ends.
	Ask(ctx context.Context, member Member) (MemberReply, error)
}

// Member is a server of a cluster, as CLUSTER NODES names it.
type Member struct {
	// ID may be empty in a call of Ask, for an address that the cluster does not name. Anybody may have that address, so
	// Ask does not log in there.
	ID string
	// Addr is the IP address and the port for clients.
	Addr string
	// Hostname is empty unless the server announces one.
	Hostname string
}

// MemberReply is what a server of a cluster has replied to Ask.
type MemberReply struct {
	// ClusterNodes is the result of CLUSTER NODES.
	ClusterNodes string
	// Now is the result of TIME, which came after it.
	Now time.Time
	// ServerInfo is the result of INFO server, or empty if that was refused.
	ServerInfo string
}

// ForSubscription marks the context of a subscription, so that a dialer can tell what a connection is for.
func ForSubscription(ctx context.Context) context.Context {
	return context.WithValue(ctx, subscriptionContextKey{}, true)
}

// IsForSubscription reports whether ctx descends from the result of [ForSubscription].
func IsForSubscription(ctx context.Context) bool { return ctx.Value(subscriptionContextKey{}) != nil }

type subscriptionContextKey struct{}

// WithoutLogin marks the context of a dial that must send no password.
func WithoutLogin(ctx context.Context) context.Context {
	return context.WithValue(ctx, noLoginContextKey{}, true)
}

// ForbidsLogin reports whether ctx descends from the result of [WithoutLogin].
func ForbidsLogin(ctx context.Context) bool { return ctx.Value(noLoginContextKey{}) != nil }

type noLoginContextKey struct{}

// Conn is an ordered connection to one server. Package node documents the contract.
type Conn interface {
	Do(ctx context.Context, commands [][]any, results []wire.Result) error
	Close(reusable bool)
}

// Lingerer is a Conn that ends with a reset if a request is unanswered, so that the request cannot arrive later.
type Lingerer interface {
	// Linger says whether the connection is to end in the orderly way instead. A pipeline may be under way.
	Linger(lingers bool)
}

// Target describes a server using only information that is available before the server responds. Package node
// documents the fields.
type Target struct {
	Name     string
	DB       int
	TLS      bool
	Failover bool
	Deaf     bool
	Cluster  bool
	Pooled   bool
}

// WithPassiveDeadline returns a context that reports a deadline, but does not close Done at that time.
// This saves a timer per batch. A Conn needs none, because it sets the deadline on its socket.
func WithPassiveDeadline(parent context.Context, deadline time.Time) context.Context {
	return passiveDeadlineContext{Context: parent, deadline: deadline}
}

type passiveDeadlineContext struct {
	context.Context
	deadline time.Time
}

func (c passiveDeadlineContext) Deadline() (time.Time, bool) { return c.deadline, true }
