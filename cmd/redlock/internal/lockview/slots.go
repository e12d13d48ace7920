package lockview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/redlock"
)

// slotsInspectedAtOnce is how many slots of a semaphore are inspected at a time. A slot is the key of one permit.
const slotsInspectedAtOnce = protocol.MaxSlotsReadDirectly

// inspectSlots returns the same states as Semaphore.Inspect, which sends one request for each slot.
// Most slots of a large semaphore are usually free. So after the first chunk of slots, inspectSlots
// checks with one command per chunk whether any of its keys exists, and skips the empty chunks.
func (in Inspector) inspectSlots(name string, permits int) ([]redlock.State, error) {
	if permits > redlock.MaxPermits {
		// The library refuses this number, and the user should get the library's error.
		return in.Lockers.For(name).Semaphore(name, permits).Inspect(context.Background())
	}
	if err := in.CheckSlotsFitInMemory(name, permits); err != nil {
		return nil, err
	}
	locker := in.Lockers.For(name)
	if permits <= slotsInspectedAtOnce {
		return locker.Semaphore(name, permits).Inspect(context.Background())
	}
	states, err := locker.Semaphore(name, slotsInspectedAtOnce).Inspect(context.Background())
	if len(states) == 0 {
		return nil, err
	}
	space := in.Flags.Keys()
	family, _ := space.SemaphoreFamily(name)
	var keys []string
	for slot := slotsInspectedAtOnce; slot < permits; slot++ {
		keys = append(keys, keyspace.Slot(family, slot))
	}
	chunks := slices.Collect(slices.Chunk(keys, slotsInspectedAtOnce))
	freeReplies := repliesAsIfSlotFree(states[0].Nodes)
	for i, inUse := range in.findSlotChunksInUse(in.Flags.FleetOf(name), chunks, freeReplies) {
		chunkStates := make([]redlock.State, len(chunks[i]))
		for j, key := range chunks[i] {
			chunkStates[j] = redlock.State{Name: space.Name(key), Nodes: freeReplies}
		}
		if inUse {
			err = cmp.Or(err, refreshStates(locker, chunkStates))
		}
		states = append(states, chunkStates...)
	}
	return states, err
}

// CheckSlotsFitInMemory returns ErrConfig if a valid number of permits exceeds MaxSlots. It leaves invalid numbers to
// the library, whose error names the real limit.
func (in Inspector) CheckSlotsFitInMemory(name string, permits int) error {
	most := in.MaxSlots(name)
	if permits <= most || permits > redlock.MaxPermits {
		return nil
	}
	return fmt.Errorf("%w: --permits %d: the limit is %d for this name length and number of nodes; "+
		"use redlock list to find the names of held permits, and pass each name to inspect or unlock", redlock.ErrConfig, permits, most)
}

// findSlots returns the slots of a semaphore of unknown size, or at least those that are held. It ignores errors.
func (in Inspector) findSlots(name string) []redlock.State {
	readable := min(redlock.MaxPermits, in.MaxSlots(name))
	if readable < redlock.MaxPermits {
		// A scan also finds the later slots, but not every server allows one.
		space := in.Flags.Keys()
		family, _ := space.SemaphoreFamily(name)
		if held, err := in.Lockers.For(name).List(context.Background(), space.Name(family)); err == nil {
			// The names of other locks may begin in the same way.
			return slices.DeleteFunc(held, func(state redlock.State) bool {
				itsFamily, _, isSlot := keyspace.ParseSlot(space.Key(state.Name))
				return !isSlot || itsFamily != family
			})
		}
	}
	slots, _ := in.inspectSlots(name, readable)
	return slots
}

// MaxSlots returns how many slots of a semaphore may be read. Each has the name twice, in its key on every node and
// in the report, so a name and a number of permits that are harmless alone could fill the memory together.
func (in Inspector) MaxSlots(name string) int {
	const (
		maxBytesOnNode  = 32 << 20
		maxBytesOnFleet = 256 << 20
		// minSlotBytes stands for the request and the reply, which even the shortest key needs.
		minSlotBytes = 256
	)
	family, _ := in.Flags.Keys().SemaphoreFamily(name)
	slotBytes := max(minSlotBytes, len(strconv.Quote(family))) // The report escapes control characters.
	bytesOnNode := min(maxBytesOnNode, maxBytesOnFleet/len(in.Flags.FleetOf(name)))
	return max(1, bytesOnNode/slotBytes)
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

// findSlotChunksInUse reports for each chunk of keys whether any node may have one of the keys. Nodes that
// have an error in earlierReplies are not asked.
func (in Inspector) findSlotChunksInUse(
	fleet connect.Fleet, chunks [][]string, earlierReplies []redlock.NodeState,
) []bool {
	ctx := context.Background()
	timeout := in.Flags.TimeoutOr(connect.LockTimeout)
	var answering []connect.Node
	for i, n := range fleet {
		if earlierReplies[i].Err == nil {
			answering = append(answering, n)
		}
	}
	countsByNode := connect.Ask(answering, timeout, func(n connect.Node, client redis.UniversalClient) []*redis.IntCmd {
		var counts []*redis.IntCmd
		pipe := client.Pipeline()
		for _, keys := range chunks {
			var keysOnNode []string
			for _, key := range keys {
				keysOnNode = append(keysOnNode, n.Space.ToNode(key))
			}
			counts = append(counts, pipe.Exists(ctx, keysOnNode...))
		}
		_, _ = goredis.ExecPipeline(ctx, pipe) // Each command keeps its own error, which is checked below.
		return counts
	})
	inUse := make([]bool, len(chunks))
	for _, counts := range countsByNode {
		for chunk, count := range counts {
			inUse[chunk] = inUse[chunk] || count.Val() > 0 || count.Err() != nil
		}
	}
	return inUse
}

// refreshStates replaces each state by what the nodes now report for its name, and returns the first error.
func refreshStates(locker *redlock.Locker, states []redlock.State) error {
	errs := make([]error, len(states))
	var wg sync.WaitGroup
	for i := range states {
		wg.Go(func() { states[i], errs[i] = locker.Inspect(context.Background(), states[i].Name) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}
