// Package servercheck determines whether a Redis server is suitable for locks.
//
// [Describe] queries the server over a new connection in one round trip. The methods of the resulting [Description]
// check the replies, and return errors that tell the operator what to change. The package is stateless, and changes
// nothing on the server.
//
// A master's lag is how long it may keep granting locks after losing contact with its replicas or its cluster. A roll
// call asks every other cluster member to confirm that it is not a hash slot's master (rollcall.go). A second opinion
// is another master's confirmation that a server owns a hash slot (secondopinion.go).
package servercheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// Description is what a server says about itself when a connection is made.
type Description struct {
	// RunID identifies the server process. It is empty if a proxy hides it.
	RunID string
	// IsMaster is false for a replica.
	IsMaster bool
	// InCluster says that the server is a member of a Redis Cluster.
	InCluster bool
	// Placement says which keys are on one server. Only [DescribeForBestEffort] accepts any but keyspace.OneServer.
	Placement keyspace.Placement
	// RefusesMessages says that the user may not use the channels that wake waiters. Only
	// [DescribeForBestEffort] finds that out.
	RefusesMessages bool
	// NeedsWitness says that scripts may not call INFO, so that the restart guard works only with a witness.
	NeedsWitness bool
	// EvictionPolicy is the server's maxmemory-policy, or empty if the server never evicts keys.
	EvictionPolicy string
	// EvictedKeys is the number of keys that the server has evicted, or empty if it hides that.
	EvictedKeys string
	// IsMiniredis says that the server is that test double, whose INFO tells nothing.
	IsMiniredis bool

	// version is the server's redis_version, or empty if it hides that.
	version string
	// replicationInfo is the text of INFO replication.
	replicationInfo string
	// missingCommands lists the commands, other than INFO, that scripts need and cannot call on the server.
	missingCommands []any
}

var errServerIsSentinel = fmt.Errorf("%w: the server is a Sentinel and cannot store locks: "+
	"use redis+sentinel://HOST:26379/NAME for each master, or pass a client from redis.NewFailoverClient to redlock.New",
	nodeerror.ErrConfig)

var errNeedsKeyInEachScript = nodeerror.UnsafeServer(
	"the server requires a key in every script, as ElastiCache Serverless does, "+
		"so the underlying servers cannot be identified",
	"use a Redis or Valkey deployment that is not serverless")

// Describe asks the server of a connection about itself, for a client with these rules.
func Describe(ctx context.Context, conn driver.Conn, rules *protocol.Rules) (Description, error) {
	probeInfo := rules.Guard || rules.Witness // Only the restart guard needs INFO in scripts.
	const requiredCount = 3                   // Some proxies know no other sections of INFO.
	values, err := queryWithOptionalCommands(ctx, conn, requiredCount,
		[]any{"info", "server"},
		[]any{"info", "replication"},
		wire.MissingCommandsProbe(commandsUsedByScripts(probeInfo)...),
		[]any{"info", "memory"},
		[]any{"info", "stats"})
	serverInfo := fmt.Sprint(values[0])
	replicationInfo := fmt.Sprint(values[1])
	if isSentinel(serverInfo) {
		return Description{}, errServerIsSentinel
	}
	if isUnsupportedSection(err) {
		return describeLikelyMiniredis(ctx, conn)
	}
	if values[0] == nil {
		return Description{}, explainRefusedInfo(err)
	}
	if values[1] != nil && InfoField(replicationInfo, "role") == "" {
		return Description{}, errNoRole
	}
	if onlyScriptFailed := values[1] != nil && values[2] == nil; onlyScriptFailed {
		if nodeerror.ServerReplied(err) && needsKeyInEachScript(ctx, conn, keyspace.Namespace(rules.Namespace)) {
			return Description{}, errNeedsKeyInEachScript
		}
		return Description{}, explainRefusedScript(err)
	}
	if err != nil {
		return Description{}, err
	}
	missingCommands, lacksInfo := parseMissingCommands(values[2])
	return Description{
		RunID:           InfoField(serverInfo, "run_id"),
		IsMaster:        InfoField(replicationInfo, "role") == "master",
		InCluster:       isInCluster(serverInfo),
		NeedsWitness:    lacksInfo,
		EvictionPolicy:  EvictionPolicy(fmt.Sprint(values[3])),
		EvictedKeys:     InfoField(fmt.Sprint(values[4]), "evicted_keys"),
		version:         InfoField(serverInfo, "redis_version"),
		replicationInfo: replicationInfo,
		missingCommands: missingCommands,
	}, nil
}

// isSentinel reads the text of INFO server. Valkey writes server_mode where Redis writes redis_mode.
func isSentinel(serverInfo string) bool { return strings.Contains(serverInfo, "_mode:sentinel") }

func isInCluster(serverInfo string) bool { return strings.Contains(serverInfo, "_mode:cluster") }

// ErrNeedsWitness means that the restart guard works on a server only with a witness, which the user has not chosen.
var ErrNeedsWitness = nodeerror.UnsafeServer("the server does not allow INFO in scripts (as on Redis Enterprise and "+
	"services based on it), so a restart that loses locks cannot be detected",
	"add ?guard=witness to the URL (WithWitnessGuard) for a weaker guard that does not require INFO, "+
		"or use masters that allow INFO in scripts")

// ExplainWitnessError adds advice to the error of a script that has found the witness unusable. It returns any
// other error unchanged.
func ExplainWitnessError(err error) error {
	if !strings.Contains(err.Error(), wire.WitnessUnusable) {
		return err
	}
	return nodeerror.UnsafeServer(
		"the witness guard cannot work on this server because it encodes strings differently from Redis",
		"use Redis or Valkey (on Valkey 9.1 with a long namespace, also grant the ACL user +incrby)")
}

// CheckDataIdentity returns an error if scripts cannot tell that the server has lost its data (R9). They need
// either master_replid in INFO, or a witness. witnessAllowed says that the user has chosen the witness guard.
func (d Description) CheckDataIdentity(witnessAllowed bool) error {
	switch {
	case strings.Count(d.replicationInfo, "master_replid:") > 1:
		return errSeveralShards
	case d.NeedsWitness && witnessAllowed:
		return nil
	case d.NeedsWitness:
		return ErrNeedsWitness
	case strings.Trim(InfoField(d.replicationInfo, "master_replid"), "0") != "":
		return nil
	}
	return nodeerror.UnsafeServer(
		"the server does not report master_replid, so a restart that loses locks cannot be detected",
		"use Redis or Valkey")
}

// CheckEvictionsDetectable returns an error if the server may evict keys without counting them, or may evict the restart
// guard's own keys where scripts cannot read that count. The guard could not handle such evictions (R9).
func (d Description) CheckEvictionsDetectable() error {
	sparesRecords := strings.HasPrefix(d.EvictionPolicy, "volatile-")
	// With a witness no quarantine follows an eviction, so the node would vote again without its counters.
	catchesUp := strings.HasPrefix(d.EvictionPolicy, "allkeys-") && !d.NeedsWitness
	const advice = "set maxmemory-policy noeviction after all previously held locks have expired or been released"
	switch {
	case d.EvictionPolicy == "":
		return nil
	case !sparesRecords && !catchesUp:
		return nodeerror.UnsafeServer(fmt.Sprintf("the node can evict any key when its memory is full "+
			"(maxmemory-policy %s), including keys that the restart guard requires", d.EvictionPolicy), advice)
	case d.EvictedKeys == "":
		return nodeerror.UnsafeServer(fmt.Sprintf("the node evicts keys when its memory is full (maxmemory-policy "+
			"%s) but does not report evictions (no evicted_keys in INFO)", d.EvictionPolicy), advice)
	}
	return nil
}

// DescribeForGuard is a shorter [Describe] that asks only for what the restart guard needs. Only
// CheckDataIdentity may be called on the result.
func DescribeForGuard(ctx context.Context, conn driver.Conn) (Description, error) {
	values, err := Query(ctx, conn, []any{"info", "replication"}, wire.MissingCommandsProbe("INFO"))
	if isUnsupportedSection(err) {
		return Description{}, nil // The server tells nothing that the guard needs, which CheckDataIdentity reports.
	}
	if err != nil {
		return Description{}, err
	}
	_, lacksInfo := parseMissingCommands(values[1])
	return Description{NeedsWitness: lacksInfo, replicationInfo: fmt.Sprint(values[0])}, nil
}

// EvictionPolicy returns the policy in the text of INFO memory, or "" if the server never evicts
// keys. A server that names a policy but hides its memory limit is assumed to have a limit.
func EvictionPolicy(memoryInfo string) string {
	policy := InfoField(memoryInfo, "maxmemory_policy")
	if policy == "noeviction" || InfoField(memoryInfo, "maxmemory") == "0" {
		return ""
	}
	return policy
}
