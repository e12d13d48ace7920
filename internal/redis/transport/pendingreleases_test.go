package transport

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/transport/ledger"
	"github.com/quorumlock/redlock/internal/test/require"
)

// fillPendingReleases fills the ledger, so that it rejects further releases with a TTL of up to a minute.
func (f *fakeFixture) fillPendingReleases() {
	f.withLock(func() {
		for i := range ledger.MaxPending {
			f.ledger.Failed(ledger.Attempt{Req: &protocol.Request{Value: fmt.Sprint(i)}}, time.Now().Add(forever))
		}
	})
	f.t.Cleanup(func() { f.withLock(func() { f.ledger.AbandonAll(time.Now()) }) })
}

// The ledger of releases to retry is full, so a failed release is reported as abandoned unless its TTL exceeds a
// minute. "owing" means that a release is pending or an acquire is unconfirmed.
func TestFullLedgerAbandonsReleaseUnlessLockIsLong(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.fillPendingReleases()
		f.master.stubReplies("acquire", io.EOF)
		for _, failure := range []error{errOutOfMemory, errors.New("broken")} {
			f.master.stubReplies("release", failure)
			f.run("acquire k mine -> unknown error")
			f.run("release k mine ttl=1m -> unknown error")
			f.run(`abandoned -> error "too many releases"`)
			f.run("state -> up owing acquires=0")
			f.run("extend k other -> granted")
			f.run("release k $new ttl=61s -> unknown error")
			f.run("abandoned -> none")
			f.run("extend k other -> granted")
		}
	})
}

func TestCloseReportsWhyReleaseIsAbandoned(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("release", errOutOfMemory)
		f.run("release k mine -> unknown error")
		f.run("close")
		f.run("abandoned -> closed")
		f.run("release k other -> unknown closed unsent")
		require.Equal(f.t, "releases are pending", f.HasPendingReleases(), false)
	})
	runWithFakes(t, "", func(f *fakeFixture) {
		f.openCircuit(io.EOF)
		f.run("release k mine -> unknown error unsent")
		f.run("flush -> after=0s")
		f.run("close")
		f.run(`abandoned -> error "marked as down since"`)
	})
}

// OnReleasedLate is called when a release succeeds on a retry, or after its caller has timed out.
func TestOnlyAReleaseThatHasFailedIsReportedAsLate(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.master.stubReplies("release", resultRefused, errOutOfMemory, errOutOfMemory, errOutOfMemory, resultGranted)
		f.run("release k theirs -> refused")
		f.run("release k mine -> unknown error")
		f.run("sleep 5s")
		f.requireEventTimes("release", "0s 0s 250ms 750ms 1.75s")
		f.requireEventTimes("released late", "1.75s")
	})
	runWithFakes(t, "stall=4s", func(f *fakeFixture) {
		f.master.delayReplies("release", 2*nodeTimeout)
		f.run("release k mine -> unknown timeout")
		f.run("sleep 1s")
		f.requireEventTimes("released late", "200ms")
	})
}

// R5: the first copy of a retried acquire may still be buffered in a proxy and reach the server after the release. The
// release is therefore repeated until the TTL has passed.
func TestReleaseOfARepeatedAcquireIsRepeatedAlthoughItSucceeds(t *testing.T) {
	t.Parallel()
	runWithFakes(t, "", func(f *fakeFixture) {
		f.connectAndClearEvents()
		f.master.stubReplies("acquire", io.EOF, resultGranted)
		f.run("acquire k mine ttl=1s -> granted")
		f.run("release k mine ttl=1s -> granted")
		f.run("sleep 5s")
		f.requireEventTimes("release", "0s 250ms 750ms 1.75s")
		f.run("state -> up")
	})
}

// R5: a server that recovers from a stall may just have executed abandoned acquires. A reply that takes longer than the
// node timeout therefore triggers the retry, which otherwise waits for its backoff of 250 ms.
func TestPendingReleasesAreRetriedImmediatelyAfterStall(t *testing.T) {
	t.Parallel()
	for delay, times := range map[time.Duration]string{nodeTimeout: "0s 250ms", nodeTimeout + time.Millisecond: "0s 101ms"} {
		runWithFakes(t, "stall=4s", func(f *fakeFixture) {
			f.master.stubReplies("release", errOutOfMemory, resultGranted)
			f.master.delayReplies("fence", delay)
			f.run("release k mine -> unknown error")
			f.run("fence k mine")
			f.run("sleep 1s")
			f.requireEventTimes("release", times)
		})
	}
}
