package health

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

// pauseAfterLongOutage returns the pause that follows the tenth failed probe, while calls lack a majority.
func pauseAfterLongOutage(cause error, now time.Time) time.Duration {
	var b Breaker
	b.RecordFailedBatch(cause, false, true, now)
	for range 10 {
		b.RecordFailedProbe(now, now)
	}
	b.MarkUrgent(now)
	return b.NextProbe().Sub(now)
}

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

func TestPausesDifferBetweenClientsButNotBetweenReplays(t *testing.T) {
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
