package upstream

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Facts holds the effective configuration of a node, and what has been learned about its server. It is safe for
// concurrent use. Its methods never lock the node's mutex or call the [Transport], so the caller may hold that mutex.
type Facts struct {
	// options never change. Unlike the node's own copy, they have Rules.HashTag and Rules.Sentinel filled in.
	options Options
	client  driver.Client
	target  driver.Target
	// hashSlot is nil unless the node is one hash slot of a Redis Cluster.
	hashSlot *driver.HashSlot
	// member identifies this node in the peer group, Options.Peers.
	member *peers.Member
	// epochs holds what the nodes have reported about their quarantine and MaxTTL. Without Options.Peers it
	// covers this node alone.
	epochs *peers.EpochView

	// everReplied says that a server has completed the first step of a handshake.
	everReplied atomic.Bool
	// everWorked says that a handshake has succeeded. On a node that omits it, a request has.
	everWorked atomic.Bool
	// lastServerWasMiniredis is the finding of the latest handshake. It only saves requests, and never decides on the guard.
	lastServerWasMiniredis atomic.Bool
	// failoverLag is how long an old master may still take writes after a failover, as a time.Duration. It starts
	// as Rules.Lag. Behind Sentinel it is protocol.ReplicaLag. In a cluster, and with a witness, it comes from the
	// server's settings.
	failoverLag atomic.Int64
	// usesWitness says that the server's scripts may not call INFO, so that the restart guard uses a witness.
	usesWitness atomic.Bool
	// hookEffect is nil unless checkHooks has found it.
	hookEffect atomic.Pointer[hookEffect]
	// placement holds a keyspace.Placement.
	placement atomic.Int32
	// refusesMessages says that the user may not use the channels that wake waiters. Only best effort finds that out.
	refusesMessages atomic.Bool
	// omitsHandshake says that new connections are used unchecked. On a Cluster any of many servers may reply, so a
	// handshake with one would prove nothing. A proxy such as twemproxy would close the connection.
	omitsHandshake atomic.Bool
	// evictionState holds a wire.EvictionState, which tells the Lua scripts whether the server evicts keys.
	evictionState atomic.Value
}

func newFacts(client driver.Client, options Options) *Facts {
	target := client.Target()
	f := &Facts{options: options, client: client, target: target, epochs: peers.NewEpochView()}
	if slotClient, ok := client.(driver.SlotClient); ok {
		f.hashSlot = new(slotClient.HashSlot())
		f.options.HashTag = keyspace.SlotTag(f.hashSlot.Number)
	}
	f.member = &peers.Member{Name: options.Name, Timeout: options.Timeout, MaxProbeDelay: options.MaxProbeDelay}
	if options.Peers != nil {
		f.epochs = options.Peers.Epochs
	}
	f.failoverLag.Store(int64(options.Lag))
	f.options.Sentinel = target.Failover && options.Guard
	if f.options.Sentinel {
		f.failoverLag.Store(int64(protocol.ReplicaLag))
	}
	f.evictionState.Store(wire.NoEviction)
	if target.Cluster {
		f.placement.Store(int32(keyspace.ByHashTag))
		f.omitsHandshake.Store(true)
	}
	if target.Cluster && !options.BestEffort {
		f.evictionState.Store(wire.MayEvict) // Each master has a policy of its own, so the scripts always check.
	}
	return f
}

// Rules returns the effective rules: Options.Rules with HashTag and Sentinel filled in, and with the key prefix of the
// client's hooks once that is known. The caller must not modify the result.
func (f *Facts) Rules() *protocol.Rules {
	if effect := f.hookEffect.Load(); effect != nil {
		return effect.rules
	}
	return &f.options.Rules
}

func (f *Facts) space() keyspace.NodeSpace { return protocol.NodeSpaceOf(f.Rules()) }

// FailoverLag returns how long an old master may still take writes after a failover.
func (f *Facts) FailoverLag() time.Duration { return time.Duration(f.failoverLag.Load()) }

// MaxTTL returns the MaxTTL that the nodes last reported, or the configured one if none has reported yet. An
// empty node uses this value until it has caught up with the others.
func (f *Facts) MaxTTL() time.Duration {
	return cmp.Or(f.epochs.MaxTTL(), f.options.MaxTTL)
}

// Explain words an error for the user, as nodeerror.Explain does. It adds advice if the node has never replied.
func (f *Facts) Explain(err error) (explained error, permanent bool) {
	if f.everReplied.Load() {
		return nodeerror.Explain(err)
	}
	return nodeerror.ExplainFirstContact(err, f.target.TLS)
}

// IsPermanent reports whether callers should give up after a reply. A wrong password or a replica is a mistake in
// the setup only if the node has never worked. Otherwise credentials are being rotated or a failover is under
// way, and waiting helps.
func (f *Facts) IsPermanent(reply *protocol.Reply) bool {
	return reply.Permanent && !(f.everWorked.Load() && nodeerror.IsSessionFault(reply.Err))
}

// MayBeReplaced reports whether a replica may be promoted while the server is frozen (R9, R18).
func (f *Facts) MayBeReplaced() bool {
	return f.hashSlot != nil || f.target.Failover || f.FailoverLag() > 0
}

// NewFor reports whether the fleet looks newly created, and for how long it has. nodeapi.Node has the details.
func (f *Facts) NewFor() (age time.Duration, isNew bool) { return f.epochs.NewFor(f.options.N) }

// ConnectTimeout returns the time for making a connection to a server that does not stall. That takes several round
// trips, each of which may take a node timeout if the node is far away.
func (f *Facts) ConnectTimeout() time.Duration { return 8 * f.options.Timeout }

// WithConnectTimeout limits the time for making a connection that a caller waits for.
func (f *Facts) WithConnectTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, f.ConnectTimeout())
}

// IsHashSlot reports whether the node is one hash slot of a Redis Cluster.
func (f *Facts) IsHashSlot() bool { return f.hashSlot != nil }

// OmitsHandshake reports whether [Server.Connect] skips the handshake, as it does for a whole cluster and some proxies.
func (f *Facts) OmitsHandshake() bool { return f.omitsHandshake.Load() }

// HasWorked reports whether a handshake has ever succeeded. If the node omits handshakes, a successful request counts.
func (f *Facts) HasWorked() bool { return f.everWorked.Load() }

// AssumeWorked makes [Facts.HasWorked] true. It is called when another shard with the same configuration has worked,
// so that [Facts.IsPermanent] does not mistake a failover for a configuration error.
func (f *Facts) AssumeWorked() { f.everWorked.Store(true) }

// AssumeReplied stops [Facts.Explain] from suggesting that the TLS settings are wrong. It is called when another shard
// with the same settings has replied.
func (f *Facts) AssumeReplied() { f.everReplied.Store(true) }

// AssumeProxy records that the server is a proxy that may spread keys over several servers. Later connections skip the
// handshake, whose commands the proxy may reject or forward to an unresponsive server.
func (f *Facts) AssumeProxy() {
	f.placement.Store(int32(keyspace.ByProxy))
	f.omitsHandshake.Store(true)
}
