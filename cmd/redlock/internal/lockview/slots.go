package lockview

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// slotsInspectedAtOnce is how many slots of a semaphore are inspected at a time. A slot is the key of one permit.
const slotsInspectedAtOnce = protocol.MaxSlotsReadDirectly

// inspectSlots returns the same states as Semaphore.Inspect, which sends one request for each slot.
// Most slots of a large semaphore are usually free. So after the first group of slots, inspectSlots
// checks with one command per group whether any of its keys exists, and skips the empty groups.
func (in Inspector) inspectSlots(name string, permits int) ([]redlock.State, error) {
	// An invalid number above MaxPermits goes to the library too, so that the user gets the library's error.
	if permits <= slotsInspectedAtOnce || permits > redlock.MaxPermits {
		return in.Locker.Semaphore(name, permits).Inspect(context.Background())
	}
	states, err := in.Locker.Semaphore(name, slotsInspectedAtOnce).Inspect(context.Background())
	if len(states) == 0 {
		return nil, err
	}
	family, _ := in.Flags.Keys().SemaphoreFamily(name)
	var keys []string
	for slot := slotsInspectedAtOnce; slot < permits; slot++ {
		keys = append(keys, keyspace.Slot(family, slot))
	}
	groups := slices.Collect(slices.Chunk(keys, slotsInspectedAtOnce))
	freeReplies := repliesAsIfSlotFree(states[0].Nodes)
	for i, inUse := range in.findSlotGroupsInUse(groups, freeReplies) {
		groupStates := make([]redlock.State, len(groups[i]))
		for j, key := range groups[i] {
			groupStates[j] = redlock.State{Name: in.Flags.Keys().Name(key), Nodes: freeReplies}
		}
		if inUse {
			err = cmp.Or(err, in.refreshStates(groupStates))
		}
		states = append(states, groupStates...)
	}
	return states, err
}

// repliesAsIfSlotFree returns a copy of the replies that keeps only each node's address and error. The copy is what
// those nodes would reply for a permit that nobody holds.
func repliesAsIfSlotFree(replies []redlock.NodeState) []redlock.NodeState {
	var free []redlock.NodeState
	for _, reply := range replies {
		free = append(free, redlock.NodeState{Node: reply.Node, Err: reply.Err})
	}
	return free
}

// findSlotGroupsInUse reports for each group of keys whether any node may have one of the keys. Nodes that
// have an error in earlierReplies are ignored.
func (in Inspector) findSlotGroupsInUse(groups [][]string, earlierReplies []redlock.NodeState) []bool {
	ctx := context.Background()
	countsByNode, _ := connect.AskAll(in.Flags, connect.LockTimeout, func(client *redis.Client) []*redis.IntCmd {
		var counts []*redis.IntCmd
		pipe := client.Pipeline()
		for _, keys := range groups {
			counts = append(counts, pipe.Exists(ctx, keys...))
		}
		_, _ = pipe.Exec(ctx) // Each command keeps its own error, which is checked below.
		return counts
	})
	inUse := make([]bool, len(groups))
	for i, counts := range countsByNode {
		if earlierReplies[i].Err != nil {
			continue
		}
		for group, count := range counts {
			inUse[group] = inUse[group] || count.Val() > 0 || count.Err() != nil
		}
	}
	return inUse
}

// refreshStates replaces each state by what the nodes now report for its name, and returns the first error.
func (in Inspector) refreshStates(states []redlock.State) error {
	errs := make([]error, len(states))
	var wg sync.WaitGroup
	for i := range states {
		wg.Go(func() { states[i], errs[i] = in.Locker.Inspect(context.Background(), states[i].Name) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}
