package execcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/chans"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/lockview"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

const (
	// firstNoticeDelay is how long a wait must last before it is explained to the user.
	firstNoticeDelay = time.Second
	// holderCheckInterval is how often a long wait checks whether the lock has a new holder.
	holderCheckInterval = 10 * time.Second
)

// progressMonitor observes the events of the Locker, and explains a long wait to the user.
type progressMonitor struct {
	// notices is the queue of messages to print. It is nil if the user does not want progress messages.
	notices chan<- string
	// renewalAttempted receives a value after each attempt to renew a lock, whether or not the attempt succeeded.
	renewalAttempted chan struct{}
	// nodeChanged receives a value when a node goes down or comes back.
	nodeChanged chan struct{}
	// dataKeyNotices receives a message when the library finds that a data key blocks a lock.
	dataKeyNotices chan string
	// fleets are those that have one of the names. The nodes of other groups do not keep anybody waiting.
	fleets []connect.Fleet

	// mu guards the fields below, and keeps startPrintingWaitReasons from sending a notice after it was stopped.
	mu sync.Mutex
	// waitReason is the error of the failed attempt after which the wait for the locks began. A warning about a
	// data key replaces it.
	waitReason error
	// renewalErr is the error of the last renewal, or nil if that renewal succeeded.
	renewalErr error
	// quarantineErr is the error of the last renewal that nodes in quarantine refused, at quarantineErrAt.
	quarantineErr   error
	quarantineErrAt time.Time
	// faultsByNode has an entry for each node: the reason why it is down, or nil.
	faultsByNode map[string]error
	// sawQuarantine is true once a node has reported that it is in quarantine.
	sawQuarantine bool
	// guardBypass describes a node on which this run bypasses the restart guard of other clients, or is empty.
	guardBypass string
}

func newProgressMonitor(fleets []connect.Fleet) *progressMonitor {
	return &progressMonitor{
		fleets:           fleets,
		renewalAttempted: make(chan struct{}, 1),
		nodeChanged:      make(chan struct{}, 1),
		dataKeyNotices:   make(chan string, 1),
		faultsByNode:     make(map[string]error),
	}
}

// onEvent is the observer function of the Locker.
func (m *progressMonitor) onEvent(_ context.Context, event redlock.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch event.Kind {
	case redlock.WaitStarted:
		m.waitReason = event.Err
	case redlock.RenewEnded:
		m.renewalErr = event.Err
		if errors.Is(event.Err, node.ErrQuarantine) {
			m.quarantineErr = event.Err
			m.quarantineErrAt = time.Now()
		}
		chans.TrySend(m.renewalAttempted, struct{}{})
	case redlock.NodeAdded, redlock.NodeUp, redlock.NodeQuarantined:
		m.faultsByNode[event.Node] = nil
		m.sawQuarantine = m.sawQuarantine || errors.Is(event.Err, node.ErrQuarantine)
		chans.TrySend(m.nodeChanged, struct{}{})
	case redlock.NodeGuardBypassed:
		m.guardBypass = fmt.Sprintf("node %s: %v", event.Node, event.Err)
	case redlock.NodeDown:
		m.faultsByNode[event.Node] = event.Err
		chans.TrySend(m.nodeChanged, struct{}{})
	}
}

// lastWaitReason returns why the wait for the locks has begun, or nil if it has not.
func (m *progressMonitor) lastWaitReason() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waitReason
}

// hasSeenQuarantine reports whether any node has been in quarantine. The error of an attempt may not tell, because a
// round can be lost before that node has answered.
func (m *progressMonitor) hasSeenQuarantine() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sawQuarantine
}

// hasNodeDown reports whether any node of a fleet is down.
func (m *progressMonitor) hasNodeDown(fleet connect.Fleet) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range fleet {
		if m.faultsByNode[n.Name()] != nil {
			return true
		}
	}
	return false
}

// guardBypassWarning returns the warning of the last NodeGuardBypassed event, or "" if there was none.
func (m *progressMonitor) guardBypassWarning() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.guardBypass
}

// lastRenewalError returns why the last renewal failed, or nil if it succeeded. A quarantine error within the last ttl
// is returned even after a success, because the nodes may confirm short renewals or resume voting while the job cleans
// up.
func (m *progressMonitor) lastRenewalError(ttl time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.renewalErr == nil && time.Since(m.quarantineErrAt) < ttl {
		return m.quarantineErr
	}
	return m.renewalErr
}

// startPrintingWaitReasons starts a goroutine that periodically checks why the names cannot be acquired, and tells the
// user whenever the reason changes. The function describeBlocker returns who holds the names, or "" if that
// is unknown. No message is sent after stop has returned.
func (m *progressMonitor) startPrintingWaitReasons(names []string, describeBlocker func() string) (stop func()) {
	if m.notices == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		lastReason := ""
		sleep(ctx, firstNoticeDelay)
		for ctx.Err() == nil {
			reason := describeBlocker()
			m.mu.Lock()
			reason = cmp.Or(m.describeOutageLocked(), reason)
			// A data key has its own notice; see startExplainingDataKeys.
			hasOwnNotice := reason == "" && errors.Is(m.waitReason, claim.ErrDataKey)
			if reason == "" && m.waitReason != nil {
				reason = messageWithoutRedlockPrefix(m.waitReason)
			}
			if ctx.Err() == nil && reason != lastReason && !hasOwnNotice {
				m.notify("waiting for %s: %s", quoteNames(names), reason)
				lastReason = reason
			}
			m.mu.Unlock()
			m.awaitNextCheck(ctx)
		}
	}()
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		cancel()
	}
}

// awaitNextCheck waits until the reason for the wait may have changed. Nodes tend to fail together, so it lets
// some time pass after the first.
func (m *progressMonitor) awaitNextCheck(ctx context.Context) {
	select {
	case <-m.nodeChanged:
		sleep(ctx, firstNoticeDelay)
	case <-time.After(holderCheckInterval):
	case <-ctx.Done():
	}
}

// describeOutageLocked names the faults of the first fleet in which no majority is left, and otherwise returns "".
func (m *progressMonitor) describeOutageLocked() string {
	for _, fleet := range m.fleets {
		var faults []error
		for _, n := range fleet {
			if err := m.faultsByNode[n.Name()]; err != nil {
				faults = append(faults, fmt.Errorf("node %s: %w", n.Name(), err))
			}
		}
		if len(faults) > 0 && len(fleet)-len(faults) < quorum.Majority(len(fleet)) {
			return fmt.Sprintf("no quorum: %d of %d nodes did not vote: %v", len(faults), len(fleet), errs.Join(faults...))
		}
	}
	return ""
}

// notify queues a progress message, unless the user wants none or too many messages are waiting.
func (m *progressMonitor) notify(format string, args ...any) {
	chans.TrySend(m.notices, fmt.Sprintf(format, args...))
}

// describeBlocker returns a phrase such as "held by web-3", or "" if no holder is known.
func (c *Command) describeBlocker(lockers *groups.Groups) string {
	if len(c.Names) > 1 || c.Permits != nil {
		if holders := c.listHolders(lockers); holders != "" {
			return "held by " + holders
		}
		return ""
	}
	lock, _ := lockview.Inspector{Lockers: lockers, Flags: &c.Flags}.InspectLock(c.Names[0])
	switch {
	case len(lock.Readers) > 0:
		return "shared by " + lockview.DescribeReaders(lock.State.Readers)
	case !lock.Held, lock.Left < 0: // A key without an expiry has no holder.
		return ""
	}
	return "held by " + cmp.Or(lock.Holder, "another client")
}

// listHolders asks the nodes who holds the wanted names or permits. It returns the texts with which the
// holders describe themselves (see --meta), separated by commas.
func (c *Command) listHolders(lockers *groups.Groups) string {
	var states []redlock.State
	if c.Permits != nil {
		name := c.Names[0]
		inspector := lockview.Inspector{Lockers: lockers, Flags: &c.Flags}
		slots := min(*c.Permits, inspector.MaxSlots(name))
		states, _ = lockers.For(name).Semaphore(name, slots).Inspect(context.Background())
	} else {
		for _, name := range c.Names {
			state, _ := lockers.For(name).Inspect(context.Background(), name)
			states = append(states, state)
		}
	}
	var holders []string
	for _, state := range states {
		switch {
		case state.Held && state.Meta != "":
			holders = append(holders, state.Meta)
		case len(state.Readers) > 0:
			holders = append(holders, lockview.DescribeReaders(state.Readers))
		}
	}
	return strings.Join(holders, ", ")
}

// sleep returns after the duration, or as soon as ctx is cancelled.
func sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
}
