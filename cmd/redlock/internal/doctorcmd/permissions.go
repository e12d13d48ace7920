package doctorcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/servercheck"
	"github.com/quorumlock/redlock/node"
)

// isOnlyForWakeUps reports whether an ACL rule is needed only to wake waiters. Without it locks still work, but
// waiters have to poll.
func isOnlyForWakeUps(permission string) bool {
	isChannelRule := strings.HasPrefix(permission, "&")
	return isChannelRule || slices.Contains([]string{"+publish", "+subscribe", "+spublish", "+ssubscribe"}, permission)
}

// probePermissions finds out whether the user may run every command that the library needs. Each command
// is tried on a key that does not exist, and in a form that would write nothing even if the key existed.
func (n *nodeReport) probePermissions(ctx context.Context, client *redis.Client, keys keyspace.Space) {
	fleetKey := keys.Key("redlock-doctor-" + rand.Text())
	lockKey := n.space.ToNode(fleetKey)
	libraryKey := n.space.Qualify(keyspace.DoctorKey(rand.Text()))
	publishCommand, subscribeCommand := "publish", "subscribe"
	subscribe := (*redis.PubSub).Subscribe
	if n.usesShardedPubSub() {
		publishCommand, subscribeCommand = "spublish", "ssubscribe"
		subscribe = (*redis.PubSub).SSubscribe
	}
	pipe := client.Pipeline()
	for _, command := range [][]any{
		{"info", "replication"},
		{"eval", "return 1", 0},
		{"evalsha", strings.Repeat("0", 40), 0},
		{"set", lockKey, "", "XX"},
		{"get", lockKey},
		{"del", lockKey},
		{"pttl", lockKey},
		{"pexpire", lockKey, 1},
		{"time"},
		{"zadd", libraryKey, "XX", "GT", 1, "0"},
		{"zscore", libraryKey, "0"},
		{"zrevrange", libraryKey, 0, 0},
		{"zrangebyscore", libraryKey, 0, 0},
		{"zrem", libraryKey, "0"},
		{"exists", libraryKey},
		{"scan", 0, "MATCH", lockKey, "COUNT", 1},
		{publishCommand, libraryKey, ""},
	} {
		pipe.Do(ctx, command...)
	}
	results, _ := goredis.ExecPipeline(ctx, pipe)
	for _, result := range results {
		n.recordCommandError(result.Name(), result.Err())
		// ZREM shows whether the node takes writes, as in check-voter.lua.
		if result.Name() == "zrem" {
			n.refusesWrites = result.Err() != nil
		}
	}
	subscription := client.Subscribe(ctx)
	_ = subscribe(subscription, ctx, libraryKey)
	_, err := subscription.Receive(ctx)
	n.recordCommandError(subscribeCommand, err)
	_ = subscription.Close()

	required, _ := n.splitMissingPermissions()
	if len(required) > 0 || n.keyAccessDenied || n.Role != "master" || n.Voter != nil && n.Voter.fault != nil {
		return // The reason why this node cannot grant locks is known, and further errors would only repeat it.
	}
	n.probeScripts(ctx, client, fleetKey, keys)
	n.probeReplay(ctx, client, lockKey, libraryKey)
	switch {
	case n.needsReplicas():
		n.mayNotWait = redis.HasErrorPrefix(client.Do(ctx, "wait", 0, 1).Err(), "NOPERM")
	case n.rules.Sentinel && n.usesWitness():
		var err error
		n.lagBySettings, err = readFailoverLag(ctx, client)
		if err != nil {
			n.commandErrs = append(n.commandErrs, err)
		}
	}
}

// usesShardedPubSub reports whether the library wakes the node's waiters with SPUBLISH, which came with Redis 7.
func (n *nodeReport) usesShardedPubSub() bool {
	return n.Voter != nil && !strings.HasPrefix(n.Version, "6.")
}

// readFailoverLag returns the lag that the witness guard takes from the settings of a master behind Sentinel, or the
// error with which it refuses them.
func readFailoverLag(ctx context.Context, client *redis.Client) (time.Duration, error) {
	adapter := goredis.New(client, client.Options().ReadTimeout, 0)
	defer adapter.Close()
	conn := adapter.Connect()
	defer conn.Close(false)
	return servercheck.FailoverLag(ctx, conn)
}

// probeScripts runs a read-only script of the library in the same way as a Locker does. It also checks that the
// library would be able to detect a restart of the node, and whether a new node has other keys.
func (n *nodeReport) probeScripts(ctx context.Context, client *redis.Client, lockKey string, keys keyspace.Space) {
	options := nodeapi.Options{Timeout: client.Options().ReadTimeout}
	options.Namespace = string(n.space.Namespace) // The node adds the hash tag of a voter.
	var slot *driver.HashSlot
	if n.Voter != nil {
		slot = &n.Voter.listed
	}
	conn := redisnode.InSlot(client, slot, options)
	defer conn.Close()
	ask := func(req protocol.Request) protocol.Reply {
		replies := make(chan protocol.Reply, 1)
		conn.Send(req, func(reply protocol.Reply) { replies <- reply })
		return <-replies
	}
	if reply := ask(protocol.Inspect{Key: lockKey}.Request()); reply.Err != nil {
		n.commandErrs = append(n.commandErrs, reply.Err)
	}
	if n.guardOff {
		return
	}
	if err := conn.CanGuard(ctx); errors.Is(err, node.ErrConfig) {
		n.restartDetectionErr = err
	}
	if n.Epoch == nil {
		// A database that is too large for one step of the survey counts as having such keys.
		state := ask(protocol.Survey{Pattern: keys.Pattern("")}.Request()).State
		n.needsForcedInit = state == protocol.StateKeys || state == protocol.StateMore || state == protocol.StateEvicted
	}
}

// splitMissingPermissions divides the missing permissions into those without which locks fail, and those that are
// needed only to wake waiters.
func (n *nodeReport) splitMissingPermissions() (required, forWakeUps []string) {
	for _, permission := range n.MissingPermissions {
		if isOnlyForWakeUps(permission) {
			forWakeUps = append(forWakeUps, permission)
		} else {
			required = append(required, permission)
		}
	}
	return required, forWakeUps
}

// recordCommandError classifies the error of a probing command, and records it as a missing permission
// or as another error. Errors that the probe provokes on purpose are ignored.
func (n *nodeReport) recordCommandError(command string, err error) {
	if err == nil || errors.Is(err, redis.Nil) {
		return
	}
	message := err.Error()
	channelPermission := "&" + n.space.Namespace.Pattern()
	if n.Voter != nil {
		channelPermission = "&" + voterPattern(n.space.Namespace, "")
	}
	switch {
	case n.Voter != nil && nodeerror.ForHashSlot(err) != err:
		// What readClusterView has found says more than the refusals that follow from it.
		n.Voter.fault = cmp.Or(n.Voter.fault, nodeerror.ForHashSlot(err))
	case strings.HasPrefix(message, "NOSCRIPT"):
		// The probe calls EVALSHA with a hash that no script has.
	case strings.HasPrefix(message, "READONLY") && n.Role != "master":
		// A replica refuses all writes, and gets a finding for its role.
	case !strings.HasPrefix(message, "NOPERM"):
		if !slices.ContainsFunc(n.commandErrs, func(known error) bool { return known.Error() == message }) {
			n.commandErrs = append(n.commandErrs, err)
		}
	case strings.Contains(message, " key"):
		n.keyAccessDenied = true
	case !strings.Contains(message, " channel"):
		n.MissingPermissions = append(n.MissingPermissions, "+"+command)
	case !slices.Contains(n.MissingPermissions, channelPermission):
		// PUBLISH and SUBSCRIBE need the same ACL channel rule, so the report lists that rule only once.
		n.MissingPermissions = append(n.MissingPermissions, channelPermission)
	}
}
