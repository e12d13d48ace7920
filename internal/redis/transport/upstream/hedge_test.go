package upstream

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

func TestHedgeOvertakesSlowHandshake(t *testing.T) {
	const slowLatency = 10 * time.Second
	tests := []struct {
		name string
		tls  bool
		// hedgeNowAfter is when HedgeNow is called, or 0 for never.
		hedgeNowAfter time.Duration
		wantDuration  time.Duration
	}{
		{name: "after the interval", wantDuration: hedgeInterval},
		{name: "not automatically with TLS", tls: true, wantDuration: slowLatency},
		{name: "on demand with TLS", tls: true, hedgeNowAfter: time.Millisecond, wantDuration: time.Millisecond},
	}
	for _, tt := range tests {
		runInBubble(t, tt.name, func(t *testing.T) {
			slow := newMaster("a")
			slow.latency = slowLatency
			f := newFixture(t, config{target: driver.Target{TLS: tt.tls}}, slow, newMaster("a"))
			if tt.hedgeNowAfter > 0 {
				time.AfterFunc(tt.hedgeNowAfter, func() { f.server.HedgeNow() })
			}
			start := time.Now()

			_, err := f.server.ConnectWithHedges(t.Context(), nil)

			require.NoError(t, err)
			require.Equal(t, "duration", time.Since(start), tt.wantDuration)
			require.Equal(t, "HedgeNow while no call waits", f.server.HedgeNow(), false)
			advanceClock(slowLatency)
			require.Equal(t, "open connections after the slow handshake", f.client.openConns.Load(), 1)
		})
	}
}
