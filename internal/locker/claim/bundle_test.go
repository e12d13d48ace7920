package claim

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
)

// extensions returns a bid for each TTL. The node timeout is 100 ms, the stall timeout 3 s, and the MaxTTL a minute.
func extensions(ttls ...time.Duration) (bids []*Bid) {
	registry := &Registry{group: &broadcast.Group{
		Nodes: slices.Repeat([]nodeapi.Node{fakenode.WithMaxTTL(nil, time.Minute)}, 3),
		Clock: new(bootclock.Clock),
		Settings: &settings.Locker{
			NodeTimeout: 100 * time.Millisecond, StallTimeout: 3 * time.Second,
			RestartGuard: true, MaxTTL: time.Minute, MinQuarantine: time.Minute,
		},
	}}
	progress := new(bundleProgress)
	for _, ttl := range ttls {
		claims := []*Claim{{registry: registry, mu: new(sync.Mutex)}}
		bid := registry.NewBid(protocol.Extend{TTL: ttl}.Request(), time.Now(), claims)
		bid.bundle = progress
		bids = append(bids, bid)
	}
	return bids
}

// A bundle is a group of renewals that are sent together. They share one stall timeout (the time to wait for a stalled
// node, which depends on the TTL), so only similar TTLs are bundled. want lists the TTLs in each bundle.
func TestSplitIntoBundles(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for _, c := range []struct {
		title string
		ttls  []time.Duration
		want  string
	}{
		{"nothing", nil, "[]"},
		{"similar stall timeouts", []time.Duration{60 * s, 5 * s, 9001 * ms, 10 * s}, "[[5s 9.001s 10s 1m0s]]"},
		{"no lock loses more than half of its stall timeout", []time.Duration{10 * s, 2 * s, 3 * s, s}, "[[1s 2s] [3s] [10s]]"},
		{"brief locks", []time.Duration{30 * ms, 200 * ms, 201 * ms, 600 * ms}, "[[30ms 200ms] [201ms 600ms]]"},
		{"long locks", []time.Duration{time.Hour, 61 * s, 60 * s, 10 * s}, "[[10s 1m0s] [1m1s 1h0m0s]]"},
	} {
		var got [][]time.Duration
		for _, bundle := range SplitIntoBundles(extensions(c.ttls...)) {
			var ttls []time.Duration
			for _, b := range bundle {
				ttls = append(ttls, b.Request.TTL)
			}
			got = append(got, ttls)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", c.title, got, c.want)
		}
	}
}

// The stall timeout is how long a request may wait for a stalled node. Here it is a third of the 6 s TTL.
func TestCombinedExtensionHasTheStallTimeoutOfItsShortestTTL(t *testing.T) {
	bids := extensions(9*time.Second, 6*time.Second, 8*time.Second)
	combined := newCombinedExtension(bids[0].Claims[0].registry.group, bids, false)
	if limit := combined.request.StallTimeout.Limit; limit != 2*time.Second {
		t.Errorf("the request may wait for %v", limit)
	}
}
