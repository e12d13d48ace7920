package engine

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/protocol"
)

var errNotUnlocked = errors.New("not unlocked in time, and left to expire")

// abandonedReportDelay is how long abandoned releases are collected for one event. A node that is down for long may
// cause one for every Unlock.
const abandonedReportDelay = time.Second

// abandonedReleases collects the releases of long locks that the nodes have given up, until they are reported.
type abandonedReleases struct {
	mu sync.Mutex
	// byNode has the releases that are not reported yet, by the index of their node. It is nil if there are none.
	byNode []abandonedOnNode
	// timer starts the next report.
	timer *time.Timer
}

// abandonedOnNode has the names whose releases one node has given up, and the reason for the first.
type abandonedOnNode struct {
	names  []string
	reason error
}

// onReleaseAbandoned takes a release that node i will not repeat. A key that expires within the MaxTTL is not worth
// a report.
func (e *Engine) onReleaseAbandoned(i int, release protocol.Request, reason error) {
	if release.TTL <= e.group.MaxTTL() {
		return
	}
	a := &e.abandoned
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byNode == nil {
		a.byNode = make([]abandonedOnNode, e.group.Size())
		a.timer = time.AfterFunc(abandonedReportDelay, e.reportAbandonedReleases)
	}
	onNode := &a.byNode[i]
	onNode.names = append(onNode.names, e.settings.Keys.Name(release.Key))
	onNode.reason = cmp.Or(onNode.reason, reason)
}

// reportAbandonedReleases emits ReleaseAbandoned for each node that has given up releases since the last report.
func (e *Engine) reportAbandonedReleases() {
	a := &e.abandoned
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byNode == nil {
		return
	}
	a.timer.Stop()
	for i, onNode := range a.byNode {
		if len(onNode.names) > 0 {
			err := e.newUnreleasedError(onNode.names, e.group.NodeError(i, onNode.reason))
			e.emitInBackground(event.Event{Kind: event.ReleaseAbandoned, Node: e.group.Nodes[i].Addr(), Err: err})
		}
	}
	a.byNode = nil
}

// unreleasedError returns the error of Close or Shutdown for the names of the locks that were not unlocked, and the
// values whose release has failed. It returns nil if there are none. ctxErr, which may be nil, says why the wait for them
// has ended.
func (e *Engine) unreleasedError(notUnlocked []string, values []claim.Unreleased, ctxErr error) error {
	names := slices.Clone(notUnlocked)
	for _, value := range values {
		names = append(names, value.Name)
	}
	if len(names) == 0 {
		return nil
	}
	var reasons []error
	if len(notUnlocked) > 0 {
		reasons = append(reasons, errNotUnlocked)
	}
	for i := range e.group.Size() {
		failedHere := func(value claim.Unreleased) bool { return value.ErrByNode[i] != nil }
		if first := slices.IndexFunc(values, failedHere); first >= 0 {
			reasons = append(reasons, e.group.NodeError(i, values[first].ErrByNode[i]))
		}
	}
	if ctxErr != nil {
		reasons = append(reasons, ctxErr)
	}
	return e.newUnreleasedError(names, reasons...)
}

// newUnreleasedError makes a *redlock.UnreleasedError. It sorts names, which may have duplicates.
func (e *Engine) newUnreleasedError(names []string, reasons ...error) error {
	slices.Sort(names)
	return e.makeUnreleasedError(slices.Compact(names), errs.Join(reasons...))
}
