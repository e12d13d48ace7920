package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
)

// warningState keeps the warnings about the restart guard from being repeated.
type warningState struct {
	// bypassedNodes is the set of the indexes of nodes for which NodeGuardBypassed was emitted.
	bypassedNodes sync.Map
	// miniredisReported is set when the first node is found to be miniredis.
	miniredisReported atomic.Bool

	// mu guards the fields below.
	mu sync.Mutex
	// newNodes is the set of the indexes of nodes whose last reported state is that they have no valid epoch.
	newNodes map[int]bool
	// waitExplained is set when newNodes first has all nodes.
	waitExplained bool
}

var errGuardBypassed = errors.New("this client has the restart guard disabled, " +
	"but other clients of the node rely on it: after the node restarts, " +
	"this client can acquire a lock that they still hold; remove ?guard=off, ?guard=best-effort, " +
	"WithoutRestartGuard and WithBestEffort, or use a different server")

// warnIfGuardIsBypassed emits NodeGuardBypassed in the background, if this Locker has no restart guard and node i has
// an epoch. A failure to read the epoch is ignored, because such a Locker needs no right to that key.
func (e *Engine) warnIfGuardIsBypassed(i int) {
	events := &e.settings.Events
	hasAudience := events.Observer != nil || events.Logger.Enabled(context.Background(), slog.LevelWarn)
	if e.settings.RestartGuard || !hasAudience {
		return
	}
	n := e.group.Nodes[i]
	readEpoch := protocol.Inspect{Key: e.settings.Keys.Namespace.Qualify(keyspace.Epoch)}.Request()
	n.Send(readEpoch, func(reply protocol.Reply) {
		epoch, hasEpoch := protocol.ParseEpoch(reply.Holder)
		// A client that was refused may have left an epoch that never voted, and then have taken the advice to use best effort.
		mayBeLeftOver := e.settings.BestEffort && !epoch.CaughtUp
		if !hasEpoch || mayBeLeftOver {
			return
		}
		if _, warned := e.warnings.bypassedNodes.LoadOrStore(i, true); !warned {
			e.emitNodeEvent(event.NodeGuardBypassed, n.Addr(), errGuardBypassed)
		}
	})
}

// warnOfMiniredis logs that the restart guard is left out, once for all nodes and connections.
func (e *Engine) warnOfMiniredis(addr string) {
	if reported := e.warnings.miniredisReported.Swap(true); !reported {
		e.settings.Events.Logger.Warn(
			"redlock: restart guard disabled for this node because it is a miniredis test server", "node", addr)
	}
}

// firstWaitMessage explains the quarantine to somebody who has never heard of it.
const firstWaitMessage = "redlock: locks will become available in about %v: a new Redis server is indistinguishable from a " +
	"server that restarted and lost its locks, so it is quarantined until any lost locks have expired. " +
	"To skip the wait, run `redlock init%s --force`, provided that no locks are held and no master has just failed " +
	"over. In tests and development, you can instead pass redlock.WithoutRestartGuard(), " +
	"or add ?guard=off to the URLs if you use redlock.Open"

// explainWaitIfAllNodesAreNew takes each change of the state of node i, which is the reason why it does not vote, or
// nil. When all nodes have begun a quarantine, it logs why no lock is granted and what the user can do.
func (e *Engine) explainWaitIfAllNodesAreNew(i int, state error) {
	if allAreNew := e.warnings.recordNodeState(i, state, e.group.Size()); !allAreNew {
		return
	}
	age, _ := e.group.Nodes[i].NewFor()
	headStart := max(0, age.Truncate(time.Second)-time.Second) // It begins with the first periodic check.
	wait := e.parts.Fleet.QuarantineDuration().Round(100*time.Millisecond) - headStart
	if wait > 0 {
		e.settings.Events.Logger.Warn(fmt.Sprintf(firstWaitMessage, wait, e.settings.Keys.NamespaceFlag()))
	}
}

// recordNodeState records the state of node i, and reports whether all nodes are new for the first time.
func (w *warningState) recordNodeState(i int, state error, nodeCount int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if state == nodeerror.ErrDataLost {
		w.newNodes[i] = true
	} else {
		delete(w.newNodes, i)
	}
	if w.waitExplained || len(w.newNodes) < nodeCount {
		return false
	}
	w.waitExplained = true
	return true
}
