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

// fillPendingReleases leaves no room for a further release with a TTL of up to a minute.
func (f *fake) fillPendingReleases() {
	f.locked(func() {
		for i := range ledger.MaxPending {
			f.ledger.Failed(ledger.Attempt{Req: &protocol.Request{Value: fmt.Sprint(i)}}, time.Now().Add(forever))
		}
	})
	f.t.Cleanup(func() { f.locked(func() { f.ledger.AbandonAll(time.Now()) }) })
}

func TestReleaseWithoutRoomIsAbandonedUnlessItsLockIsLong(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.fillPendingReleases()
		f.master.answer("acquire", io.EOF)
		for _, failure := range []error{errOutOfMemory, errors.New("broken")} {
			f.master.answer("release", failure)
			f.do("acquire k mine -> unknown error")
			f.do("release k mine ttl=1m -> unknown error")
			f.do(`abandoned -> error "too many releases"`)
			f.do("state -> up owing acquires=0")
			f.do("extend k other -> granted")
			f.do("release k $new ttl=61s -> unknown error")
			f.do("abandoned -> none")
			f.do("extend k other -> granted")
		}
	})
}

func TestCloseTellsWhyItAbandonsARelease(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.master.answer("release", errOutOfMemory)
		f.do("release k mine -> unknown error")
		f.do("close")
		f.do("abandoned -> closed")
		f.do("release k other -> unknown closed unsent")
		require.Equal(f.t, "releases are pending", f.HasPendingReleases(), false)
	})
	faked(t, "", func(f *fake) {
		f.goDown(io.EOF)
		f.do("release k mine -> unknown error unsent")
		f.do("flush -> after=0s")
		f.do("close")
		f.do(`abandoned -> error "marked as down since"`)
	})
}

func TestOnlyAReleaseThatHasFailedIsReportedAsLate(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.master.answer("release", int64(0), errOutOfMemory, errOutOfMemory, errOutOfMemory, int64(1))
		f.do("release k theirs -> refused")
		f.do("release k mine -> unknown error")
		f.do("sleep 5s")
		f.wantTimes("release", "0s 0s 250ms 750ms 1.75s")
		f.wantTimes("released late", "1.75s")
	})
	faked(t, "stall=4s", func(f *fake) {
		f.master.delay("release", 2*exact)
		f.do("release k mine -> unknown timeout")
		f.do("sleep 1s")
		f.wantTimes("released late", "200ms")
	})
}

// R5: the first copy of a repeated acquire may still lie in a proxy, and reach the server after the release.
func TestReleaseOfARepeatedAcquireIsRepeatedAlthoughItSucceeds(t *testing.T) {
	t.Parallel()
	faked(t, "", func(f *fake) {
		f.connected()
		f.master.answer("acquire", io.EOF, int64(1))
		f.do("acquire k mine ttl=1s -> granted")
		f.do("release k mine ttl=1s -> granted")
		f.do("sleep 5s")
		f.wantTimes("release", "0s 250ms 750ms 1.75s")
		f.do("state -> up")
	})
}

// R5: a server that wakes from a stall may just have executed acquires that were given up.
func TestPendingReleasesAreRepeatedAtOnceOnlyAfterAStall(t *testing.T) {
	t.Parallel()
	for delay, times := range map[time.Duration]string{exact: "0s 250ms", exact + time.Millisecond: "0s 101ms"} {
		faked(t, "stall=4s", func(f *fake) {
			f.master.answer("release", errOutOfMemory, int64(1))
			f.master.delay("fence", delay)
			f.do("release k mine -> unknown error")
			f.do("fence k mine")
			f.do("sleep 1s")
			f.wantTimes("release", times)
		})
	}
}
