package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// groupSize is how many slots are inspected at a time.
const groupSize = node.MaxSlots

// inspectSlots returns what Semaphore.Inspect does, which takes a request for each slot. Most slots
// of a large semaphore are often free, so beyond the first group it asks only about groups in use.
func (c *inspectCmd) inspectSlots(l *redlock.Locker, permits int) ([]redlock.State, error) {
	if permits <= groupSize || permits > redlock.MaxPermits { // The library words the error.
		return l.Semaphore(c.Name, permits).Inspect(context.Background())
	}
	states, err := l.Semaphore(c.Name, groupSize).Inspect(context.Background())
	if len(states) == 0 {
		return nil, err
	}
	family, _ := node.SlotsOf(c.Prefix, c.Name)
	var keys []string
	for slot := groupSize; slot < permits; slot++ {
		keys = append(keys, node.SlotKey(family, slot))
	}
	groups := slices.Collect(slices.Chunk(keys, groupSize))
	free := freeAnswers(states[0].Nodes)
	for i, inUse := range c.groupsInUse(groups, free) {
		group := make([]redlock.State, len(groups[i]))
		for j, key := range groups[i] {
			group[j] = redlock.State{Name: strings.TrimPrefix(key, c.Prefix), Nodes: free}
		}
		if inUse {
			err = cmp.Or(err, inspectAll(l, group))
		}
		states = append(states, group...)
	}
	return states, err
}

// freeAnswers returns what nodes that gave these answers would say of a free slot.
func freeAnswers(answers []redlock.NodeState) (free []redlock.NodeState) {
	for _, answer := range answers {
		free = append(free, redlock.NodeState{Node: answer.Node, Err: answer.Err})
	}
	return free
}

// groupsInUse reports for each group whether a node that answers may have one of its keys.
func (c *inspectCmd) groupsInUse(groups [][]string, nodes []redlock.NodeState) []bool {
	ctx := context.Background()
	counts, _ := each(&c.fleetFlags, brisk, func(client *redis.Client) (counts []*redis.IntCmd) {
		pipe := client.Pipeline()
		for _, keys := range groups {
			counts = append(counts, pipe.Exists(ctx, keys...))
		}
		_, _ = pipe.Exec(ctx) // Each command has its own error.
		return counts
	})
	inUse := make([]bool, len(groups))
	for i, ofNode := range counts {
		if nodes[i].Err != nil {
			continue
		}
		for group, count := range ofNode {
			inUse[group] = inUse[group] || count.Val() > 0 || count.Err() != nil
		}
	}
	return inUse
}

// inspectAll replaces states by what the nodes say of their names. It returns the first error.
func inspectAll(l *redlock.Locker, states []redlock.State) error {
	errs := make([]error, len(states))
	var all sync.WaitGroup
	for i := range states {
		all.Go(func() { states[i], errs[i] = l.Inspect(context.Background(), states[i].Name) })
	}
	all.Wait()
	return cmp.Or(errs...)
}
