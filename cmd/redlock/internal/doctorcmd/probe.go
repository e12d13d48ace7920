package doctorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/node"
)

// probeNodes reads all facts about the nodes concurrently, and leaves them as they were.
func probeNodes(nodes []connect.Node, keys keyspace.Space, timeout time.Duration) []*nodeReport {
	ctx, cancel := context.WithTimeout(context.Background(), 10*timeout)
	defer cancel()
	var clusterByNode []*clusterReport
	var wg sync.WaitGroup
	wg.Go(func() { clusterByNode = probeClusters(ctx, nodes, timeout) })
	reports := make([]*nodeReport, len(nodes))
	for i, listed := range nodes {
		n := newNodeReport(listed)
		reports[i] = n
		wg.Go(func() {
			switch {
			case listed.IsBestEffort():
				n.probeWithBestEffort(ctx, listed, keys, timeout)
			case listed.IsVoter():
				n.probeVoter(ctx, listed, keys, timeout)
			default:
				client := listed.NewClient(timeout)
				defer client.Close()
				n.probeServer(ctx, client, keys)
			}
		})
	}
	wg.Wait()
	for i, n := range reports {
		if n.Voter != nil {
			n.Voter.cluster = clusterByNode[i]
		}
	}
	return reports
}

// newNodeReport returns a report with what the node's address says.
func newNodeReport(listed connect.Node) *nodeReport {
	options := listed.Options()
	n := &nodeReport{
		Addr:           listed.Name(),
		TLS:            options.TLSConfig != nil,
		User:           "default",
		network:        options.Network,
		db:             options.DB,
		layout:         listed.Layout,
		rules:          listed.Rules(),
		space:          listed.Space,
		hasPassword:    listed.HasPassword(),
		behindSentinel: listed.Topology == address.Sentinel,
		witnessAllowed: listed.Guard == address.GuardWitness,
		guardOff:       listed.Guard == address.GuardOff || listed.IsBestEffort(),
	}
	if listed.Layout.Groups > 1 {
		n.Group = &listed.Layout.Group
	}
	if listed.IsVoter() {
		n.Voter = &voterReport{HashSlot: listed.HashSlot.Number, listed: *listed.HashSlot}
	}
	return n
}

// probeServer reads all facts about the node from the server that has it.
func (n *nodeReport) probeServer(ctx context.Context, client *redis.Client, keys keyspace.Space) {
	opts := client.Options()
	n.User = cmp.Or(opts.Username, n.User)
	// conn.Check detects a load balancer in front of several masters by comparing several connections. The check
	// is repeated because the balancer may send them all to the same master by chance.
	for range 3 {
		// The connection is opened without restart detection. That feature would write to the node and begin its
		// quarantine, and the doctor must change nothing.
		conn := redisnode.New(client, nodeapi.Options{Timeout: opts.ReadTimeout})
		defer conn.Close()
		// A replica counts as reachable, and is reported by its role later.
		if err := conn.Check(ctx); err != nil && !errors.Is(err, node.ErrReplica) {
			n.connectErr = err
			return
		}
	}
	n.Reachable = true
	n.readSettings(ctx, client)
	n.measureClock(ctx, client)
	if n.RunID == "" && isMiniredis(ctx, client) {
		n.isMiniredis = true
		n.Server = servercheck.MiniredisName
		return
	}
	if n.isClusterMemberListedAlone() {
		n.commandErrs = nil // Most keys are on other servers, so the errors would only repeat that one fault.
		return
	}
	if n.Voter != nil {
		n.readClusterView(ctx, client)
	}
	n.probePermissions(ctx, client, keys)
	if n.needsWitness() {
		n.probeWitnessPermissions(ctx, client)
	}
	n.askVote(ctx, client)
	if n.Voter == nil { // The hash tag of a voter follows the namespace, so two namespaces never share a key there.
		n.OtherNamespaces = findOverlappingNamespaces(ctx, client, keys)
	}
}

// isMiniredis reports whether a Locker would identify the server as miniredis.
func isMiniredis(ctx context.Context, client *redis.Client) bool {
	adapter := goredis.New(client, client.Options().ReadTimeout, 0)
	defer adapter.Close()
	conn := adapter.Connect()
	defer conn.Close(false)
	server, err := servercheck.Describe(ctx, conn, &protocol.Rules{})
	return err == nil && server.IsMiniredis
}

// restartDetectionReplies holds the replies to reading the keys with which the library detects a restart of a node.
type restartDetectionReplies struct {
	// epochKey and oldTTLsKey are the replies for the keys keyspace.Epoch and keyspace.TTLs.
	epochKey   *redis.StringCmd
	oldTTLsKey *redis.ZSliceCmd
	// lastLongLock is the entry of the key keyspace.LongLocks that expires last.
	lastLongLock *redis.ZSliceCmd
	// now is the time on the node's clock.
	now *redis.TimeCmd
}

// readSettings reads the node's INFO, its configuration, and the keys with which the library detects restarts. It
// sends all commands in one pipeline.
func (n *nodeReport) readSettings(ctx context.Context, client redis.UniversalClient) {
	pipe := client.Pipeline()
	info := pipe.Info(ctx)
	guard := restartDetectionReplies{
		epochKey:     pipe.Get(ctx, n.space.Qualify(keyspace.Epoch)),
		oldTTLsKey:   pipe.ZRevRangeWithScores(ctx, n.space.Qualify(keyspace.TTLs), 0, -1),
		lastLongLock: pipe.ZRevRangeWithScores(ctx, n.space.Qualify(keyspace.LongLocks), 0, 0),
	}
	whoami := pipe.Do(ctx, "acl", "whoami")
	fsync := pipe.ConfigGet(ctx, "appendfsync")
	save := pipe.ConfigGet(ctx, "save")
	guard.now = pipe.Time(ctx)
	_, _ = goredis.ExecPipeline(ctx, pipe) // Each command keeps its own error, and a failed command leaves its fields empty.

	n.applyInfo(info.Val())
	if user, ok := whoami.Val().(string); ok {
		n.User = user
	}
	n.Persistence.Fsync = fsync.Val()["appendfsync"]
	n.Persistence.Save, n.Persistence.saveSettingKnown = save.Val()["save"]
	epoch, isEpoch := protocol.ParseEpoch(guard.epochKey.Val())
	switch {
	case isEpoch:
		n.Epoch = n.newEpochReport(epoch, guard)
	case n.guardOff:
		// Clients without the guard never use the key.
	case guard.epochKey.Err() == nil:
		n.commandErrs = append(n.commandErrs,
			fmt.Errorf("the key %s does not contain a valid restart guard record", n.space.Qualify(keyspace.Epoch)))
	default:
		n.recordCommandError("get", guard.epochKey.Err())
	}
}

// newEpochReport describes the keys with which the library detects restarts. What they mean for the node's vote is
// left to askVote, which also corrects the field Current.
func (n *nodeReport) newEpochReport(epoch protocol.EpochRecord, guard restartDetectionReplies) *epochReport {
	now := guard.now.Val()
	report := &epochReport{
		MaxTTL:                   display.Millis(epoch.MaxTTL),
		FleetSize:                epoch.N,
		layout:                   protocol.Layout{N: epoch.N, Groups: epoch.Groups, Group: epoch.Group},
		Current:                  epoch.Identity == n.Identity,
		CaughtUp:                 epoch.CaughtUp,
		quarantineLength:         epoch.Quarantine,
		timeSinceQuarantineEnded: now.Sub(epoch.Admitted.Add(epoch.Quarantine)),
	}
	if !epoch.CaughtUp && guard.now.Err() == nil {
		report.QuarantineLeft = display.Millis(epoch.Left(now))
	}
	report.applyTTLs(guard, now)
	return report
}

// applyTTLs records which locks above the MaxTTL may exist. now is the time on the node's clock.
func (e *epochReport) applyTTLs(guard restartDetectionReplies, now time.Time) {
	for _, entry := range guard.oldTTLsKey.Val() {
		recorded := parseRecordedTTL(fmt.Sprint(entry.Member), entry.Score)
		switch {
		case recorded.HasEnded(now):
			// All locks with this TTL have expired.
		case recorded.IsOfLongLocks:
			e.longLockTTL = max(e.longLockTTL, recorded.TTL)
		default:
			e.longestTTLFromBeforeLowering = max(e.longestTTLFromBeforeLowering, recorded.TTL)
		}
	}
	for _, entry := range guard.lastLongLock.Val() {
		left := expiryOfScore(entry.Score).Sub(now)
		e.holdsLongLocks = left > 0
		e.longLockTTL = max(e.longLockTTL, left)
	}
}

// applyInfo copies the relevant fields of an INFO reply into the report.
func (n *nodeReport) applyInfo(info string) {
	fields := map[string]string{}
	for line := range strings.Lines(info) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[key] = value
		}
	}
	n.Server = "Redis"
	n.Version = fields["redis_version"]
	if version := fields["valkey_version"]; version != "" {
		n.Server = "Valkey"
		n.Version = version
	}
	n.Mode = cmp.Or(fields["redis_mode"], fields["server_mode"])
	n.Role = fields["role"]
	n.RunID = fields["run_id"]
	n.Identity = fields["master_replid"]
	n.Replicas = servercheck.ParseReplication(info).Replicas
	// INFO has this field only while the setting is in effect, and needs no permission for CONFIG GET.
	n.hasMinReplicas = fields["min_slaves_good_slaves"] != ""
	n.MaxMemory, _ = strconv.ParseInt(fields["maxmemory"], 10, 64)
	n.UsedMemory, _ = strconv.ParseInt(fields["used_memory"], 10, 64)
	n.EvictionPolicy = fields["maxmemory_policy"]
	n.infoLacksMaxMemory = fields["maxmemory"] == ""
	if count, err := strconv.ParseInt(fields["evicted_keys"], 10, 64); err == nil {
		n.EvictedKeys = &count
	}
	if enabled, ok := fields["aof_enabled"]; ok {
		n.Persistence.AOF = new(enabled == "1")
	}
}

// measureClock compares the node's clock with this machine's. The node reads its clock at an unknown moment during
// the round trip. So the fastest of several round trips gives the most exact offset.
func (n *nodeReport) measureClock(ctx context.Context, client redis.UniversalClient) {
	for range 5 {
		sent := time.Now()
		nodeTime, err := client.Time(ctx).Result()
		rtt := time.Since(sent)
		if err != nil {
			return
		}
		if n.clockMeasured && display.Millis(rtt) >= n.RTT {
			continue
		}
		midpoint := sent.Add(rtt / 2).Round(0) // Round(0) drops the monotonic reading and leaves the wall clock.
		n.clockMeasured = true
		n.RTT = display.Millis(rtt)
		n.ClockOffset = display.Millis(nodeTime.Sub(midpoint))
		n.ClockError = display.Millis(rtt/2 + time.Millisecond)
	}
}
