package democmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/redlock"
)

// leftoverReport is the row of the summary that says how many keys of the run remain on the nodes.
type leftoverReport struct {
	styledKeyCount display.Span
	explanation    string
}

// leftoverCount is the result of one search for keys of the run.
type leftoverCount struct {
	// keys is the number of keys found. A lock that remains on three nodes counts three times.
	keys int
	// unresponsiveNodeCount is the number of nodes that did not answer.
	unresponsiveNodeCount int
	// askedNodeCount is the number of nodes that were asked: those of the groups that have one of the names.
	askedNodeCount int
}

// awaitNoLeftovers waits until all nodes report that they have no lock key whose value ends in runTag. It gives up
// after the timeout, and then reports what remains.
func awaitNoLeftovers(lockers *groups.Groups, runTag string, timeout time.Duration) leftoverReport {
	began := time.Now()
	for {
		found := countLeftovers(lockers, runTag)
		elapsed := time.Since(began)
		if found.keys == 0 && found.unresponsiveNodeCount == 0 || elapsed >= timeout {
			return found.report(elapsed)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// report formats the count as a row of the summary. The parameter elapsed is the time since the last unlock.
func (c leftoverCount) report(elapsed time.Duration) leftoverReport {
	when := display.Duration(elapsed) + " after last unlock"
	switch {
	case c.unresponsiveNodeCount == 0 && c.keys == 0 && c.askedNodeCount > 1:
		return leftoverReport{
			styledKeyCount: formatViolationCount(0), explanation: fmt.Sprintf("on all %d nodes, %s", c.askedNodeCount, when),
		}
	case c.unresponsiveNodeCount == 0:
		return leftoverReport{
			styledKeyCount: formatViolationCount(c.keys),
			explanation:    fmt.Sprintf("on %s, %s", display.Plural(c.askedNodeCount, "node"), when),
		}
	}
	value := display.Red.Sprintf("unknown")
	if c.keys > 0 {
		value = display.Red.Sprintf("%s or more", display.Number(c.keys))
	}
	return leftoverReport{
		styledKeyCount: value,
		explanation:    fmt.Sprintf("%d of %d nodes unchecked, %s", c.unresponsiveNodeCount, c.askedNodeCount, when),
	}
}

// countLeftovers inspects all names of the demo on all nodes, and counts the keys that carry runTag.
func countLeftovers(lockers *groups.Groups, runTag string) leftoverCount {
	var found leftoverCount
	asked := map[string]bool{}
	unresponsive := map[string]bool{}
	isOfOtherRun := func(value string) bool { return !strings.HasSuffix(value, runTag) }
	for _, state := range inspectAllNames(lockers) {
		// A node's reply says only that the key has readers, not which run they belong to. Such a key is counted
		// only if no reader of another run was found.
		readersAreOurs := !slices.ContainsFunc(state.Readers, isOfOtherRun)
		for _, reply := range state.Nodes {
			asked[reply.Node] = true
			if reply.Err != nil {
				unresponsive[reply.Node] = true
			} else if !isOfOtherRun(reply.Value) || protocol.IsReadersMarker(reply.Value) && readersAreOurs {
				found.keys++
			}
		}
	}
	found.askedNodeCount = len(asked)
	found.unresponsiveNodeCount = len(unresponsive)
	return found
}

// inspectAllNames inspects all locks and all permits of the demo concurrently.
func inspectAllNames(lockers *groups.Groups) []redlock.State {
	names := append(slices.Clip(displayedNames), sharedName)
	states := make([]redlock.State, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { states[i], _ = lockers.For(name).Inspect(context.Background(), name) })
	}
	var slots []redlock.State
	semaphore := lockers.For(semaphoreName).Semaphore(semaphoreName, semaphorePermits)
	wg.Go(func() { slots, _ = semaphore.Inspect(context.Background()) })
	wg.Wait()
	return append(states, slots...)
}
