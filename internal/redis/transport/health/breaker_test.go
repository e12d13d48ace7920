package health

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

var start = time.Unix(1000, 0)

func assertEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// assertJitteredProbeDelay checks the time until the next probe, which jitter may shorten by up to half.
func assertJitteredProbeDelay(t *testing.T, b *Breaker, now time.Time, want time.Duration) {
	t.Helper()
	if got := b.NextProbe().Sub(now); got <= want/2 || got > want {
		t.Errorf("probe delay: got %v, want between %v and %v", got, want/2, want)
	}
}

// openBreaker returns a Breaker that opened at start.
func openBreaker(cause error) *Breaker {
	b := new(Breaker)
	for range FailedBatchesToOpen {
		b.RecordFailedBatch(cause, false /* permanent */, false /* outlastedStall */, start)
	}
	return b
}

func TestCircuitOpensOnceAfterThreeConsecutiveFailures(t *testing.T) {
	var b Breaker
	fail := func() (opened bool) {
		return b.RecordFailedBatch(io.EOF, false /* permanent */, false /* outlastedStall */, start)
	}
	fail()
	assertEqual(t, "LastBatchFailed after a failure", b.LastBatchFailed(), true)
	b.RecordAnsweredBatch()
	assertEqual(t, "LastBatchFailed after a reply", b.LastBatchFailed(), false)

	assertEqual(t, "opened by the first failure", fail(), false)
	assertEqual(t, "opened by the second failure", fail(), false)
	assertEqual(t, "opened by the third failure", fail(), true)
	assertEqual(t, "opened by the fourth failure", fail(), false)
	assertEqual(t, "IsOpen", b.IsOpen(), true)
}

func TestPermanentErrorOrStallTimeoutOpensTheCircuitImmediately(t *testing.T) {
	for name, test := range map[string]struct{ permanent, outlastedStall bool }{
		"permanent error": {permanent: true},
		"stall timeout":   {outlastedStall: true},
	} {
		var b Breaker
		b.RecordFailedBatch(io.EOF, test.permanent, test.outlastedStall, start)
		assertEqual(t, name+": IsOpen", b.IsOpen(), true)
		assertEqual(t, name+": IsPermanent", b.IsPermanent(), test.permanent)
	}
}

func TestThreeStrayRepliesWithinASecondOpenTheCircuit(t *testing.T) {
	for interval, wantOpen := range map[time.Duration]bool{500 * time.Millisecond: true, 501 * time.Millisecond: false} {
		var b Breaker
		now := start
		for range 3 {
			now = now.Add(interval)
			b.RecordAnsweredBatch()
			b.RecordFailedBatch(nodeerror.ErrStrayReply, false /* permanent */, false /* outlastedStall */, now)
		}
		assertEqual(t, "IsOpen with an interval of "+interval.String(), b.IsOpen(), wantOpen)
		if wantOpen {
			assertJitteredProbeDelay(t, &b, now, MaxProbeDelay)
		}
	}
}

func TestOpenCircuitReportsItsLatestCauseUntilReset(t *testing.T) {
	b := openBreaker(io.EOF)
	now := start.Add(time.Minute)
	assertEqual(t, "Err wraps the first cause", errors.Is(b.Err(), io.EOF), true)
	b.SetCause(nodeerror.ErrReplica, true)
	assertEqual(t, "Err wraps the new cause", errors.Is(b.Err(), nodeerror.ErrReplica), true)
	assertEqual(t, "Outage", b.Outage(now), time.Minute)

	b.Reset()
	assertEqual(t, "Err after Reset", b.Err(), nil)
	assertEqual(t, "Outage after Reset", b.Outage(now), 0)
	assertEqual(t, "opened by one failure after Reset", b.RecordFailedBatch(io.EOF, false /* permanent */, false /* outlastedStall */, now), false)
}

func TestProbeDelayDoublesUpToTheMaximum(t *testing.T) {
	b := openBreaker(io.EOF)
	now := start
	for _, milliseconds := range []time.Duration{50, 100, 200, 400, 800, 1000, 1000} {
		assertJitteredProbeDelay(t, b, now, milliseconds*time.Millisecond)
		began := b.NextProbe()
		now = began.Add(time.Second)
		b.RecordFailedProbe(began, now)
	}
}

// Once the urgency expires, the normal backoff applies. Each of the two failed probes has doubled it.
func TestUrgentProbesKeepAFixedRateUntilTheUrgencyExpires(t *testing.T) {
	b := openBreaker(syscall.ECONNREFUSED)
	b.RecordFailedProbe(start, start.Add(time.Millisecond))
	now := start.Add(2 * time.Millisecond)
	assertEqual(t, "first MarkUrgent changes the schedule", b.MarkUrgent(now), true)
	assertEqual(t, "second MarkUrgent changes the schedule", b.MarkUrgent(now), false)
	assertEqual(t, "next probe", b.NextProbe(), start.Add(urgentProbeInterval))

	now = now.Add(urgencyDuration)
	b.RecordFailedProbe(now, now)
	assertJitteredProbeDelay(t, b, now, 4*minProbeDelay)
}

// pauseAfterLongOutage returns the pause after the tenth failed probe, once urgent probing has been requested.
func pauseAfterLongOutage(cause error, now time.Time) time.Duration {
	var b Breaker
	b.RecordFailedBatch(cause, false /* permanent */, true /* outlastedStall */, now)
	for range 10 {
		b.RecordFailedProbe(now, now)
	}
	b.MarkUrgent(now)
	return b.NextProbe().Sub(now)
}

// Only dials that fail without reaching the server are retried at the urgent rate. DNS failures are not.
func TestOnlyProbesThatCostTheServerNothingAreUrgent(t *testing.T) {
	for cause, wantUrgent := range map[error]bool{
		syscall.ECONNREFUSED: true,
		&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}: true,
		&net.OpError{Op: "dial", Err: new(net.DNSError)}:    false,
		&net.OpError{Op: "read", Err: syscall.ECONNRESET}:   false,
		io.EOF:               false,
		nodeerror.ErrTimeout: false,
	} {
		pause := pauseAfterLongOutage(cause, time.Unix(1, 0))
		if urgent := pause == urgentProbeInterval; urgent != wantUrgent {
			t.Errorf("%v: the pause is %v", cause, pause)
		}
	}
}

// The jitter is derived from the current time, so clients spread out while simulations stay reproducible.
func TestProbeJitterIsDeterministicButDiffersBetweenClients(t *testing.T) {
	const clients = 100
	pauses := make(map[time.Duration]bool)
	for client := range int64(clients) {
		now := time.Unix(1, client)
		pause := pauseAfterLongOutage(nodeerror.ErrTimeout, now)
		if pause < MaxProbeDelay/2 || pause > MaxProbeDelay || pause != pauseAfterLongOutage(nodeerror.ErrTimeout, now) {
			t.Errorf("client %d pauses for %v", client, pause)
		}
		pauses[pause] = true
	}
	if len(pauses) < clients*3/4 {
		t.Errorf("%d clients have only %d different pauses", clients, len(pauses))
	}
}
