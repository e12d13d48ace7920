// Package lockview reads from the nodes who holds a lock or the permits of a semaphore, and presents
// the result. The subcommands inspect, list, unlock and exec share it.
//
// An [Inspector] combines what Locker.Inspect returns with the token counter and the queue length that it
// reads from each node directly. The result is a [Lock] or a [Semaphore], whose JSON encoding is the output
// of "redlock inspect". The package writes nothing to the nodes.
package lockview

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Inspector reads the state of locks and semaphores.
type Inspector struct {
	Lockers *groups.Groups
	// Flags name the same nodes that Lockers use.
	Flags *connect.Flags
	// ShowValues puts whole lock values into the results. Whoever knows a value can take over its lock, and a value
	// that this library did not write may be application data.
	ShowValues bool
}

// Inspect returns a *Semaphore if permits is not nil, and a *Lock otherwise. If too few nodes answer,
// it returns an error together with what the other nodes have reported.
func (in Inspector) Inspect(name string, permits *int) (cli.Report, error) {
	if permits != nil {
		return in.inspectSemaphore(name, *permits)
	}
	lock, err := in.InspectLock(name)
	if err == nil && !lock.HasOwnValue {
		// No node has a lock of this name, so the name may be that of a semaphore of unknown size.
		for _, slot := range in.findSlots(name) {
			if slot.Held {
				lock.PermitsHeld++
			}
		}
	}
	return lock, err
}

// tokenAndWaiterCounts are the numbers that one node keeps for a name, apart from the lock itself.
// A number that cannot be read is 0.
type tokenAndWaiterCounts struct {
	// tokenCounter is the counter from which the name's fencing tokens are taken.
	tokenCounter uint64
	// waiters is the number of unexpired entries in the lock's wait queue.
	waiters int
}

// readTokenAndWaiterCounts reads the token counter and the number of waiters of a name from each node of its
// fleet.
func (in Inspector) readTokenAndWaiterCounts(fleet connect.Fleet, name string) []tokenAndWaiterCounts {
	ctx := context.Background()
	key := in.Flags.Keys().Key(name)
	timeout := in.Flags.TimeoutOr(connect.LockTimeout)
	return connect.Ask(fleet, timeout, func(n connect.Node, client redis.UniversalClient) tokenAndWaiterCounts {
		// All nodes have the same counter for a name, so a voter's hash tag has no part in choosing it.
		counter := client.ZScore(ctx, n.Space.Qualify(keyspace.Counters), keyspace.CounterMember(key))
		counts := tokenAndWaiterCounts{tokenCounter: uint64(counter.Val())}
		for _, queueKey := range queuesOf(n.Space.ToNode(key)) {
			counts.waiters += countLiveEntries(ctx, client, n.Space.Qualify(queueKey))
		}
		return counts
	})
}

// queuesOf returns the keys of a lock's wait queues in the default namespace.
func queuesOf(keyOnNode string) []string {
	queueKeys := []string{keyspace.Queue(keyOnNode)}
	if family := keyspace.Family(keyOnNode); family != keyOnNode {
		// The key belongs to a semaphore permit, whose waiters are in the semaphore's queue.
		queueKeys = append(queueKeys, keyspace.SemaphoreQueue(family))
	}
	return queueKeys
}

// groupOf returns the number of a fleet's group, or nil if there are no other groups.
func groupOf(fleet connect.Fleet) *int {
	if layout := fleet[0].Layout; layout.Groups > 1 {
		return &layout.Group
	}
	return nil
}

// countLiveEntries counts the entries of a queue that have not expired. Expired entries stay in the
// queue until a script reads it; the script queue.lua describes the layout.
func countLiveEntries(ctx context.Context, client redis.UniversalClient, queueKey string) int {
	now, err := client.Time(ctx).Result()
	if err != nil {
		return 0
	}
	members, _ := client.Do(ctx, "ZRANGEBYSCORE", queueKey, "-inf", fmt.Sprint("(", -now.UnixMilli())).StringSlice()
	live := 0
	for _, member := range members {
		// Each queue entry has one member that begins with "!" and holds its expiry. The other members in
		// this range stand for waiting clients, not for entries, and are not counted.
		if strings.HasPrefix(member, "!") {
			live++
		}
	}
	return live
}

// maxReadersListed is how many holders of a shared lock DescribeReaders names at most.
const maxReadersListed = 5

// DescribeReaders returns a phrase such as "2 readers (web-1, web-2)" for the values of a shared lock.
func DescribeReaders(values []string) string {
	var names []string
	for _, value := range values {
		if meta := claim.MetaOf(value); meta != "" && len(names) < maxReadersListed {
			names = append(names, meta)
		}
	}
	text := fmt.Sprintf("%d readers", len(values))
	if len(values) == 1 {
		text = "1 reader"
	}
	if len(values) >= protocol.MaxListedReaders {
		text = fmt.Sprintf("%d or more readers", protocol.MaxListedReaders)
	}
	if len(names) == 0 {
		return text
	}
	if len(names) < len(values) {
		names = append(names, "…")
	}
	return text + " (" + strings.Join(names, ", ") + ")"
}

// lifetimeInMillis converts the remaining lifetime of a key. A key that never expires gets -1 ms, because JSON would
// round a negative nanosecond to -0, which a script does not see as negative.
func lifetimeInMillis(left time.Duration) display.Millis {
	if left < 0 {
		return display.Millis(-time.Millisecond)
	}
	return display.Millis(left)
}

// TimeLeft formats the remaining lifetime of a key. A negative lifetime means that the key never expires.
func TimeLeft(left display.Millis) string {
	if left < 0 {
		return "no expiry"
	}
	return display.Duration(time.Duration(left))
}
