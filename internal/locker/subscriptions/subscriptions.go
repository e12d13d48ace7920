// Package subscriptions receives the messages that nodes publish to a Locker, and routes them (R13).
//
// Each Locker has a random ID, which identifies its channel on every node and is the prefix of all its lock values. The
// Locker subscribes only while it needs messages: from the first [Manager.Retain] until a few seconds after the last
// [Manager.Release].
//
// A message is offered first to the Locker's waiters, and then to the [Receiver] that is registered for its value. If
// neither accepts it, the Manager undoes the change that the message announces, so that a finished call leaves no key
// or queue entry behind (routing.go). [Manager.Close] does the same for messages that are still in flight (close.go). A
// Locker can also relay a release, which asks other Lockers to complete it on nodes where it failed (relay.go).
package subscriptions

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
)

const (
	// idleTimeout is how long the subscriptions stay open after the last Release.
	idleTimeout = 3 * time.Second

	// skipAwaitReadyAfterTimeoutFor is how long AwaitReady returns without waiting after one of its waits has timed
	// out.
	skipAwaitReadyAfterTimeoutFor = 3 * time.Second
)

// Manager owns the subscriptions of one Locker. It is safe for concurrent use.
type Manager struct {
	group    *broadcast.Group
	lockerID string

	// waiters stands for the Locker's waiting calls. It sees each message first, and may consume the message.
	waiters Receiver

	// onMajoritySubscribed is called whenever the number of working subscriptions rises to a majority.
	onMajoritySubscribed func()

	// relaysUnderWay counts the relays that are still being repeated.
	relaysUnderWay atomic.Int32

	mu        sync.Mutex
	closed    bool
	idleTimer *time.Timer

	// subscribingUnsupported is true once a node has turned out to be unable to send messages.
	subscribingUnsupported bool

	// unsubscribeFuncs ends the subscriptions, with one function per node. It is nil while there are none.
	unsubscribeFuncs []func()

	// isSubscribedByNode says for each node whether its subscription works.
	isSubscribedByNode []bool

	// subscriptionEstablished is closed and replaced whenever a subscription starts to work.
	subscriptionEstablished chan struct{}

	// awaitReadyTimedOutAt is when AwaitReady last waited a whole node timeout in vain.
	awaitReadyTimedOutAt time.Time

	// receiversByLockValue maps a value to the Receiver of the messages about it.
	receiversByLockValue map[string]Receiver

	// retainCount counts the calls of Retain that have had no Release yet.
	retainCount int

	// lastReleaseAt is when retainCount last fell to zero.
	lastReleaseAt time.Time

	// cleanUpsUnderWay counts the unanswered requests that undo what unwanted messages have announced.
	cleanUpsUnderWay int

	// removalsUnderWay has the queue entries that some of those requests remove.
	removalsUnderWay map[entryOnNode]bool

	// relayedValues has the values that this Locker has lately released for others.
	relayedValues map[string]bool

	// awaitsLastMessageByNode has the nodes whose last message Close still waits for.
	awaitsLastMessageByNode map[int]bool

	// progress wakes Close, when something that it may be waiting for has ended.
	progress chan struct{}
}

// NewManager makes a Manager with a new Locker ID. Call SetListeners before any other method.
func NewManager(group *broadcast.Group) *Manager {
	var random [8]byte
	_, _ = rand.Read(random[:]) // crypto/rand.Read never fails.
	return &Manager{
		group:                   group,
		lockerID:                base64.RawURLEncoding.EncodeToString(random[:]),
		subscriptionEstablished: make(chan struct{}),
		receiversByLockValue:    make(map[string]Receiver),
		relayedValues:           make(map[string]bool),
		removalsUnderWay:        make(map[entryOnNode]bool),
		awaitsLastMessageByNode: make(map[int]bool),
		progress:                make(chan struct{}, 1),
	}
}

// SetListeners sets the receiver that is offered every message first, and the function that is called
// whenever the working subscriptions become a majority. They are not arguments of NewManager, because
// their owners need the Manager themselves.
func (m *Manager) SetListeners(waiters Receiver, onMajorityUp func()) {
	m.waiters = waiters
	m.onMajoritySubscribed = onMajorityUp
}

// LockerID returns the random ID of the Locker.
func (m *Manager) LockerID() string { return m.lockerID }

// Retain subscribes if necessary, and keeps the subscriptions open until the matching Release.
func (m *Manager) Retain() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retainCount++
	if m.idleTimer != nil {
		m.idleTimer.Stop()
	}
	if m.unsubscribeFuncs == nil && !m.closed && !m.subscribingUnsupported {
		m.subscribeLocked()
	}
}

// Release ends one Retain.
func (m *Manager) Release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retainCount--
	if m.retainCount > 0 {
		return
	}
	m.lastReleaseAt = time.Now()
	m.signalProgress()
	if m.closed || m.unsubscribeFuncs == nil {
		return
	}
	if m.idleTimer == nil {
		m.idleTimer = time.AfterFunc(idleTimeout, m.unsubscribeIfIdle)
	} else {
		m.idleTimer.Reset(idleTimeout)
	}
}

// subscribeLocked subscribes on every node, or on none if any node cannot send messages.
func (m *Manager) subscribeLocked() {
	// Each set of subscriptions gets a new slice, because the end of an old one may be reported late.
	up := make([]bool, m.group.Size())
	m.isSubscribedByNode = up
	for i, n := range m.group.Nodes {
		onMessage := func(message protocol.Message) { m.dispatch(i, message) }
		onStateChange := func(isUp bool) { m.recordSubscriptionState(up, i, isUp) }
		stop, ok := n.Listen(m.lockerID, onMessage, onStateChange)
		if ok {
			m.unsubscribeFuncs = append(m.unsubscribeFuncs, stop)
		}
	}
	m.subscribingUnsupported = len(m.unsubscribeFuncs) < m.group.Size()
	if m.subscribingUnsupported {
		m.unsubscribeLocked()
	}
}

func (m *Manager) unsubscribeLocked() {
	for _, stop := range m.unsubscribeFuncs {
		stop()
	}
	m.unsubscribeFuncs = nil
}

func (m *Manager) unsubscribeIfIdle() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.retainCount == 0 {
		m.unsubscribeLocked()
	}
}

// recordSubscriptionState stores in up whether the subscription on node i works.
func (m *Manager) recordSubscriptionState(up []bool, i int, isUp bool) {
	m.mu.Lock()
	up[i] = isUp
	if isUp {
		close(m.subscriptionEstablished)
		m.subscriptionEstablished = make(chan struct{})
	}
	becameMajority := isUp && broadcast.Count(up, isTrue) == m.group.Majority()
	m.mu.Unlock()
	if becameMajority {
		m.onMajoritySubscribed()
	}
}

func isTrue(b *bool) bool { return *b }

// Subscribed reports whether the Locker has subscribed, even if no subscription works yet.
func (m *Manager) Subscribed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unsubscribeFuncs != nil
}

// Ready reports whether the subscriptions on a majority of the nodes work.
func (m *Manager) Ready() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unsubscribeFuncs != nil && broadcast.IsMajority(m.isSubscribedByNode, isTrue)
}

// AllReady reports whether the subscriptions on all nodes work.
func (m *Manager) AllReady() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unsubscribeFuncs != nil && !slices.Contains(m.isSubscribedByNode, false)
}

// AwaitReady waits until Ready is true, for at most maxWait and at most a node timeout. If the result is false,
// the caller must retry with a backoff instead of queueing. Once a wait has lasted a whole node timeout, later
// calls do not wait for a while, because the Redis user may lack the right to subscribe.
func (m *Manager) AwaitReady(ctx context.Context, maxWait time.Duration) bool {
	nodeTimeout := m.group.Settings.NodeTimeout
	var timeout <-chan time.Time
	for {
		m.mu.Lock()
		failedRecently := !m.awaitReadyTimedOutAt.IsZero() &&
			time.Since(m.awaitReadyTimedOutAt) < skipAwaitReadyAfterTimeoutFor
		subscribed := m.unsubscribeFuncs != nil
		majorityUp := broadcast.IsMajority(m.isSubscribedByNode, isTrue)
		cameUp := m.subscriptionEstablished
		m.mu.Unlock()

		switch {
		case !subscribed:
			return false
		case majorityUp:
			return true
		case failedRecently:
			return false
		}
		if timeout == nil {
			timeout = time.After(min(maxWait, nodeTimeout))
		}
		err := m.group.AwaitUntil(ctx, cameUp, timeout)
		if err == errs.ErrWaitOver && maxWait >= nodeTimeout {
			m.mu.Lock()
			m.awaitReadyTimedOutAt = time.Now()
			m.mu.Unlock()
		}
		if err != nil {
			return false
		}
	}
}
