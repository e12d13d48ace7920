package dialer

import (
	"context"
	"crypto/tls"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
	"github.com/quorumlock/redlock/internal/test/require"
)

// If a dial hangs for the request's whole 1 s wait, the Sentinel may be unresponsive, so a second dial starts in the
// background. wantRequests says which dial served each request and when. wantDials lists the outcome of each dial.
func TestOnlyASlowDialBehindSentinelStartsAnother(t *testing.T) {
	hangs := scriptedDial{takes: forever, err: errHostDown, ignoresContext: true}
	runDialCases(t, userclient.FailoverAddr, nil, map[string]dialCase{
		"a quick connection": {
			dials: []scriptedDial{{}}, requestsAt: milliseconds(0),
			wantRequests: "dial 1 at 0s", wantDials: "connects at 0s",
		},
		"a quick failure": {
			dials: []scriptedDial{{err: errHostDown}}, requestsAt: milliseconds(0),
			wantRequests: "error at 0s", wantDials: "fails at 0s",
		},
		"the second dial serves the next request": {
			dials: []scriptedDial{hangs, {takes: time.Second}}, requestsAt: milliseconds(0, 3000),
			wantRequests: "error at 1s, dial 2 at 3s", wantDials: "fails at 1h0m0s, connects at 2s",
		},
		"no request uses the second dial": {
			dials: []scriptedDial{hangs, {takes: time.Second}}, requestsAt: milliseconds(0),
			wantRequests: "error at 1s", wantDials: "fails at 1h0m0s, connects at 2s",
		},
		"the second dial fails": {
			dials: []scriptedDial{hangs, {takes: time.Second, err: errHostDown}, {}}, requestsAt: milliseconds(0, 3000),
			wantRequests: "error at 1s, dial 3 at 3s", wantDials: "fails at 1h0m0s, fails at 2s, connects at 3s",
		},
	})
	runDialCases(t, userclient.FailoverAddr, new(tls.Config), map[string]dialCase{
		"with TLS no server is reached": {
			dials: []scriptedDial{hangs, {takes: time.Second}}, requestsAt: milliseconds(0, 3000),
			wantRequests: "error at 1s, dial 2 at 3s", wantDials: "fails at 1h0m0s, connects at 2s",
		},
	})
}

// wantDials lists the outcome of each dial. The dial timeout is 10 s, and the read timeout is 3 s.
func TestDialPastASilentSentinelTriesTwice(t *testing.T) {
	hangs := scriptedDial{takes: forever}
	timesOut := scriptedDial{takes: time.Second, err: context.DeadlineExceeded, ignoresContext: true}
	for name, c := range map[string]struct {
		dials             []scriptedDial
		limit             time.Duration
		needsOlderGoRedis bool
		wantDials         string
	}{
		"the Sentinel answers": {dials: []scriptedDial{{}}, limit: forever, wantDials: "connects at 0s"},
		"the master is down":   {dials: []scriptedDial{{err: errHostDown}}, limit: forever, wantDials: "fails at 0s"},
		"the first attempt connects after its timeout": {
			dials: []scriptedDial{{takes: 11 * time.Second, ignoresContext: true}}, limit: forever, wantDials: "connects at 11s",
		},
		"the second attempt also has a read timeout": {
			dials: []scriptedDial{hangs, hangs}, limit: forever, wantDials: "fails at 10s, fails at 23s",
		},
		"the caller's deadline expires":              {dials: []scriptedDial{hangs}, limit: time.Second, wantDials: "fails at 1s"},
		"the deadline expires before the dial fails": {dials: []scriptedDial{timesOut}, limit: time.Second / 2, wantDials: "fails at 1s"},
		"the Sentinel's host is unreachable": {
			dials: []scriptedDial{timesOut, hangs, {}}, limit: forever, needsOlderGoRedis: true,
			wantDials: "fails at 1s, fails at 1s, connects at 1s",
		},
		"the dial that drops the Sentinel connects": {
			dials: []scriptedDial{timesOut, {ignoresContext: true}, {}}, limit: forever, needsOlderGoRedis: true,
			wantDials: "fails at 1s, connects at 1s, connects at 1s",
		},
	} {
		if c.needsOlderGoRedis && !neweroptions.MayKeepUnreachableSentinel() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				script := newDialScript(c.dials...)
				d := New(t.Context(), script.options(userclient.FailoverAddr), requestWait/2)
				ctx, cancel := context.WithTimeout(t.Context(), c.limit)
				defer cancel()
				script.closeAndDescribe(d.DialPastSilentSentinel(ctx, "tcp", userclient.FailoverAddr))
				script.requireOutcomes(t, c.wantDials)
			})
		})
	}
}

// After a connection to server "a", DialAnotherServer makes a speculative dial (a hedge) that reaches server "b". A
// slow hedge continues in the background, and a later call reports its connection.
func TestHedgeGivesUpOrKeepsItsDial(t *testing.T) {
	for name, c := range map[string]struct {
		hedge scriptedDial
		// wantImmediately and wantLater are the results of the first hedge and of another call 3 s later.
		wantImmediately, wantLater bool
		wantDials                  string
	}{
		"quick":   {scriptedDial{server: "b"}, true, true, "connects at 0s, connects at 0s"},
		"slow":    {scriptedDial{server: "b", takes: 2 * time.Second}, false, true, "connects at 0s, connects at 2s"},
		"failing": {scriptedDial{server: "b", err: errHostDown}, false, false, "connects at 0s, fails at 0s, fails at 3s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				script := newDialScript(scriptedDial{server: "a"}, c.hedge)
				options := script.options("127.0.0.1:1")
				options.TLSConfig = new(tls.Config)
				d := New(t.Context(), options, requestWait/2)
				require.Equal(t, "before any server is known", d.DialAnotherServer("tcp", "127.0.0.1:1"), false)
				script.closeAndDescribe(d.DialForRequest("tcp", "127.0.0.1:1"))
				require.Equal(t, "immediately", d.DialAnotherServer("tcp", "127.0.0.1:1"), c.wantImmediately)
				time.Sleep(3*time.Second - time.Since(script.began))
				require.Equal(t, "later", d.DialAnotherServer("tcp", "127.0.0.1:1"), c.wantLater)
				script.requireOutcomes(t, c.wantDials)
			})
		})
	}
}

// The handshake permitted by AllowRepeatedHandshake continues after its request times out. A lock that is about to
// expire may depend on a new master at the same address, whose handshake is also slow. Each request waits 1 s. The
// outcomes are in dial order: dial 1 is cancelled when dial 2 connects, and dial 3 is cancelled immediately because
// only one repetition was allowed.
func TestOneRepeatedHandshakeOutlastsItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		frozen := scriptedDial{server: "a", takes: forever}
		script := newDialScript(frozen, scriptedDial{server: "a", takes: 3 * time.Second}, frozen)
		options := script.options("127.0.0.1:1")
		options.TLSConfig = new(tls.Config)
		d := New(t.Context(), options, requestWait/2)
		request := func() string { return script.closeAndDescribe(d.DialForRequest("tcp", "127.0.0.1:1")) }
		request()
		d.AllowRepeatedHandshake()
		request()
		request()
		time.Sleep(2 * time.Second)
		require.Equal(t, "the last request", request(), "dial 2 at 5s")
		script.requireOutcomes(t, "fails at 4s, connects at 4s, fails at 2s")
	})
}

// A cluster's Dialer reports a failure as an unusable connection, which a speculative dial (a hedge) must not count as
// a success. The last dial is cancelled because a handshake with "b" is still pending.
func TestHedgeIgnoresFailedDialsAndRepeatsNoHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := scriptedDial{server: "b", takes: 4 * time.Second, err: errHostDown}
		script := newDialScript(scriptedDial{server: "a"}, scriptedDial{err: errHostDown}, slow, scriptedDial{server: "c", err: errHostDown}, slow)
		options := script.options("127.0.0.1:1")
		options.TLSConfig = new(tls.Config)
		options.Dialer = driver.WithoutDialErrors(options.Dialer)
		d := New(t.Context(), options, requestWait/2)
		script.closeAndDescribe(d.DialForRequest("tcp", "127.0.0.1:1"))
		for range 4 {
			require.Equal(t, "a connection is ready", d.DialAnotherServer("tcp", "127.0.0.1:1"), false)
		}
		script.requireOutcomes(t, "connects at 0s, fails at 0s, fails at 4s, fails at 1s, fails at 1s")
	})
}
