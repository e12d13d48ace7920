// Package health tracks whether one node is usable. A [Breaker] decides when requests fail without being sent, and a
// [StatusReporter] decides when the application is notified. Neither does I/O, reads a clock or has a mutex.
package health

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

const (
	// FailedBatchesToOpen is the number of unanswered batches in a row that opens the circuit.
	FailedBatchesToOpen = 3
	// minProbeDelay is the longest pause before the first probe. It doubles after each probe that fails.
	minProbeDelay = 50 * time.Millisecond
	// MaxProbeDelay is the longest pause between two probes.
	MaxProbeDelay = time.Second
	// urgentProbeInterval is the time from the start of one urgent probe to that of the next.
	urgentProbeInterval = 40 * time.Millisecond
	// urgencyDuration is how long probes stay urgent after MarkUrgent. It spans the pause between two polls of a waiter.
	urgencyDuration = 1500 * time.Millisecond
)

// Breaker is the circuit breaker of one node (R7). The zero Breaker is closed.
//
// While the circuit is open, requests get the vote Unknown immediately, so they cost no time and need no release. The
// caller probes the node in the background, and calls Reset when a probe succeeds. Load alone never opens the circuit.
//
// Probes back off, because a node may be down for days while the other nodes form a quorum. The delays have jitter, so
// that the clients of one server do not all reconnect together. Probes are urgent, which means frequent, only while
// calls fail for lack of a quorum, and only if they cost the server nothing.
type Breaker struct {
	// failedBatches counts the batches in a row that got no reply.
	failedBatches int
	// strayBatches counts the batches that have failed with a stray reply since strayCountBegan.
	strayBatches    int
	strayCountBegan time.Time
	// isOpen is true while requests are kept away from the node.
	isOpen bool
	// err is the error for requests while the circuit is open. It is made once, because there may be thousands.
	err error
	// permanent is true if nodeerror.Explain says so of the cause of err.
	permanent bool

	openedAt time.Time
	// refused is true if the cause is a connection that was refused, so that the server had no work with it.
	refused bool
	// probeDelay is the longest pause between probes that are not urgent.
	probeDelay time.Duration
	// lastProbeBegan and lastProbeEnded equal openedAt until a probe has failed.
	lastProbeBegan time.Time
	lastProbeEnded time.Time
	urgentUntil    time.Time
}

// IsOpen reports whether requests must fail without being sent.
func (b *Breaker) IsOpen() bool { return b.isOpen }

// Err returns the error for requests while the circuit is open.
func (b *Breaker) Err() error { return b.err }

// IsPermanent reports whether the cause of Err is not expected to end by itself.
func (b *Breaker) IsPermanent() bool { return b.permanent }

// LastBatchFailed reports whether the latest batch got no usable reply.
func (b *Breaker) LastBatchFailed() bool { return b.failedBatches > 0 }

// Outage returns how long the circuit has been open, or 0 if it is closed.
func (b *Breaker) Outage(now time.Time) time.Duration {
	if !b.isOpen {
		return 0
	}
	return now.Sub(b.openedAt)
}

// ConfirmedAt returns when the latest failed probe began, or else when the circuit opened.
func (b *Breaker) ConfirmedAt() time.Time { return b.lastProbeBegan }

// Reset closes the circuit and forgets all failures.
func (b *Breaker) Reset() { *b = Breaker{} }

// RecordAnsweredBatch restarts the count of consecutive failures.
func (b *Breaker) RecordAnsweredBatch() { b.failedBatches = 0 }

// RecordFailedBatch counts a batch without a usable reply, and reports whether this batch has opened the circuit. The
// circuit opens after [FailedBatchesToOpen] consecutive failures, or as many batches with stray replies within a
// second. It opens immediately if the cause is permanent or the batch has waited for the whole stall timeout.
func (b *Breaker) RecordFailedBatch(cause error, permanent, outlastedStall bool, now time.Time) (opened bool) {
	b.failedBatches++
	keepsStraying := errors.Is(cause, nodeerror.ErrStrayReply) && b.countStrayBatch(now) >= FailedBatchesToOpen
	mustOpen := b.failedBatches >= FailedBatchesToOpen || keepsStraying || permanent || outlastedStall
	if b.isOpen || !mustOpen {
		return false
	}
	b.isOpen = true
	b.openedAt = now
	b.SetCause(cause, permanent)
	b.probeDelay = minProbeDelay
	if keepsStraying {
		b.probeDelay = MaxProbeDelay // A probe may pass although the fault lasts.
	}
	b.lastProbeBegan = now
	b.lastProbeEnded = now
	return true
}

// countStrayBatch counts a batch that has failed with a stray reply, and returns how many have within a second. They need
// not come in a row: a hook may mix up only acquires, and each of those costs a connection.
func (b *Breaker) countStrayBatch(now time.Time) int {
	if now.Sub(b.strayCountBegan) > time.Second {
		b.strayCountBegan = now
		b.strayBatches = 0
	}
	b.strayBatches++
	return b.strayBatches
}

// SetCause records why the circuit is open.
func (b *Breaker) SetCause(cause error, permanent bool) {
	b.permanent = permanent
	b.refused = !permanent && isRefusal(cause)
	// Whole seconds let a message merge the errors of nodes that failed together.
	b.err = fmt.Errorf("the node has been marked as down since %s: %w", b.openedAt.Format(time.TimeOnly), cause)
}

// isRefusal reports whether a dial has failed at once, after any look-up of a name.
func isRefusal(cause error) bool {
	if errors.Is(cause, nodeerror.ErrTimeout) || errors.As(cause, new(*net.DNSError)) {
		return false
	}
	var opErr *net.OpError
	failedToDial := errors.As(cause, &opErr) && opErr.Op == "dial"
	// go-redis strips the OpError from an error in the setup of a connection.
	return failedToDial || errors.Is(cause, syscall.ECONNREFUSED)
}

// RecordFailedProbe records a probe that has left the circuit open.
func (b *Breaker) RecordFailedProbe(began, ended time.Time) {
	b.probeDelay = min(2*b.probeDelay, MaxProbeDelay)
	b.lastProbeBegan = began
	b.lastProbeEnded = ended
}

// MarkUrgent makes probes urgent for a while. It returns true if that has changed the result of NextProbe.
func (b *Breaker) MarkUrgent(now time.Time) (changed bool) {
	before := b.NextProbe()
	b.urgentUntil = now.Add(urgencyDuration)
	return b.isOpen && !b.NextProbe().Equal(before)
}

// NextProbe returns when the next probe is due. A server that accepts connections is never probed urgently, since each
// of those probes would cost it a handshake.
func (b *Breaker) NextProbe() time.Time {
	if b.refused && b.lastProbeEnded.Before(b.urgentUntil) {
		return b.lastProbeBegan.Add(urgentProbeInterval)
	}
	return b.lastProbeEnded.Add(withJitter(b.probeDelay, b.lastProbeEnded))
}

// withJitter shortens a pause by up to half, in whole milliseconds. The share is a hash of the time at which the pause
// begins. That differs between real clients, and is the same when a simulation is replayed.
func withJitter(pause time.Duration, begins time.Time) time.Duration {
	random := rand.New(rand.NewPCG(uint64(begins.UnixNano()), 0))
	jitter := time.Duration(random.Float64() * float64(pause/2))
	return pause - jitter.Truncate(time.Millisecond)
}
