package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// A meter counts grants and hold time within its window, as well as failed calls and excess holders ("surplus").
func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Holds last 4 s and begin every 5 s. The window from 2 s to 12 s contains two grants and 8 s of hold time,
		// which is 40% of a capacity of two.
		unlock := func(context.Context) error { time.Sleep(time.Second); return nil }
		lock := func(context.Context) (unlocker, error) { return unlock, nil }
		m, ctx := newMeter(2, 2*time.Second, 10*time.Second)
		m.loop(ctx, lock, func() { time.Sleep(4 * time.Second) })
		require.Contains(t, fmt.Sprint(m.numbers()), "failed:0 percent:40 rate:0.2 surplus:0")

		// A nested hold exceeds a capacity of one. The failed unlock and lock count as failures, but the call that is
		// cancelled at the end of the window does not.
		workingUnlock := func(context.Context) error { return nil }
		failingUnlock := func(context.Context) error { return io.EOF }
		failingLock := func(context.Context) (unlocker, error) { return nil, io.EOF }
		blockingLock := func(ctx context.Context) (unlocker, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		m, ctx = newMeter(1, 0, time.Second)
		m.hold(func() { m.hold(func() {}, failingUnlock) }, workingUnlock)
		m.loop(ctx, failingLock, nil)
		m.loop(ctx, blockingLock, nil)
		require.Contains(t, fmt.Sprint(m.numbers()), "failed:2 percent:0 rate:2 surplus:1")
	})
}

// A row meets its target if the median of its rounds does, and no round was rejected or had failures or excess holders.
// The expected strings are parts of the row "| measured | target | met | round trip |".
func TestTargetVerdicts(t *testing.T) {
	for _, c := range []struct {
		target target
		rounds series
		want   string
	}{
		{utilizationTarget, series{{"percent": 85, "trip_p50": 6, "trip_p99": 7}}, "| 85.0 % | 85 % or more | yes | 6.00 / 7.00 |"},
		{utilizationTarget, series{{"percent": 99}, {"percent": 84}, {"percent": 80}}, "| 84.0 % | 85 % or more | **no** | loopback |"},
		{utilizationTarget, series{{"percent": 90}, {"percent": 90}, {"percent": 90, "surplus": 2}}, "| **too many holders, 2×**; 90.0 % | 85 % or more | **no** |"},
		{serverCostTarget, series{{"refused": 1}}, "| rejected | 1.5 at most | **no** | – |"},
		{longestWaitTarget, series{{"longest": 600}, {"longest": 90}, {"longest": 80}}, "| 90 ms (worst 600) | 500 ms at most | yes |"},
		{longestWaitTarget, series{{"longest": 501}}, "**no**"},
		{longestWaitTarget, series{{"longest": 9}, {"longest": 9}, {"longest": 9, "failed": 1}}, ", 1 failed | 500 ms at most | **no** |"},
	} {
		for _, round := range c.rounds {
			if !round.has("failed") {
				round["failed"] = 0
			}
		}
		var got table
		got.setTargetRow("row", c.target, c.rounds)
		require.Contains(t, got.grid(), c.want)
	}
}

// Only the first call counts: the others are overtaken by no more than the margin, in arrival or in service.
func TestPercentOvertaken(t *testing.T) {
	call := func(began, served int64) servedCall { return servedCall{time.Unix(began, 0), time.Unix(served, 0)} }
	calls := []servedCall{call(0, 15), call(5, 10), call(20, 40), call(24, 30), call(50, 64), call(55, 60), call(70, 71), call(80, 81)}
	if got := percentOvertaken(calls, 4*time.Second); got != 12.5 {
		t.Errorf("got %v %%, want one of eight", got)
	}
}

// The documentation lists every row of the turns suite, in the same order.
func TestTurnsRowsAreDocumented(t *testing.T) {
	_, documented, _ := tableAbove(string(must(os.ReadFile("../docs/internals/benchmarks.md"))), "(`go -C bench run . turns`)")
	lines := strings.Split(strings.TrimSpace(documented), "\n")
	if len(lines) != 2+len(turnsRows) {
		t.Fatalf("the suite has %d rows, and the page shows\n%s", len(turnsRows), documented)
	}
	suite := table{Suite: "turns"}
	for i, row := range turnsRows {
		require.Contains(t, lines[2+i], "| "+suite.label(row.name)+" |")
	}
}

// The "server cost" rows are too large for TestSuites, so this test runs their measurement on ten permits.
func TestRotatePermits(t *testing.T) {
	redlocktest.RequireServer(t)
	loopback.run(func(b testbed) numbers {
		if b.rejectsSemaphore(10) || !b.rejectsSemaphore(0) {
			t.Error("want a semaphore of 10 permits to be accepted, and one of 0 to be rejected")
		}
		if got := b.rotatePermits(10, 10, time.Millisecond); got.get("failed") > 0 || got.get("us") <= 0 {
			t.Errorf("got %v, want no failures and a positive script time", got)
		}
		return nil
	})
}

// Through the proxy, echoed bytes return in order and no sooner than a round trip, and the server's close is forwarded.
func TestDelayProxy(t *testing.T) {
	server := must(net.Listen("tcp", "127.0.0.1:0"))
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			_, _ = io.CopyN(conn, conn, 3)
			_ = conn.Close()
		}
	}()
	proxy := startDelayProxy(server.Addr().String(), roundTrip)
	defer proxy.Close()
	conn := must(net.Dial("tcp", proxy.Addr().String()))
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(drainTimeout)))
	must(io.WriteString(conn, "ab"))
	time.Sleep(roundTrip / 6)
	began := time.Now()
	must(io.WriteString(conn, "c"))
	got, err := io.ReadAll(conn)
	if took := time.Since(began); string(got) != "abc" || err != nil || took < roundTrip {
		t.Errorf("got %q after %v (error: %v), want abc after at least %v", got, took, err, roundTrip)
	}
}
