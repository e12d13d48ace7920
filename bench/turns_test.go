package main

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

// Of holds that last 4 s and begin every 5 s, only what lies between seconds 2 and 12 counts.
func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unlock := func(context.Context) error { time.Sleep(time.Second); return nil }
		lock := func(context.Context) (unlocker, error) { return unlock, nil }
		m, ctx := newMeter(2, 2*time.Second, 10*time.Second)
		m.loop(ctx, lock, func() { time.Sleep(4 * time.Second) })
		want(t, m.numbers(), "failed:0 percent:40 rate:0.2 surplus:0")

		m, ctx = newMeter(1, 0, time.Second)
		m.hold(func() { m.hold(func() {}, func(context.Context) error { return io.EOF }) }, func(context.Context) error { return nil })
		m.loop(ctx, func(context.Context) (unlocker, error) { return nil, io.EOF }, nil)
		m.loop(ctx, func(ctx context.Context) (unlocker, error) { <-ctx.Done(); return nil, ctx.Err() }, nil)
		want(t, m.numbers(), "failed:2 percent:0 rate:2 surplus:1")
	})
}

func TestAims(t *testing.T) {
	for _, c := range []struct {
		aim    aim
		rounds series
		want   string
	}{
		{wellUsed, series{{"percent": 85, "trip_p50": 6, "trip_p99": 7}}, "| 85.0 % | 85 % or more | yes | 6.00 / 7.00 |"},
		{wellUsed, series{{"percent": 99}, {"percent": 84}, {"percent": 80}}, "| 84.0 % | 85 % or more | **no** | loopback |"},
		{wellUsed, series{{"percent": 90}, {"percent": 90}, {"percent": 90, "surplus": 2}}, "| **too many holders, 2×**; 90.0 % | 85 % or more | **no** |"},
		{keepsCost, series{{"refused": 1}}, "| rejected | 1.5 at most | **no** | – |"},
		{servedSoon, series{{"longest": 600}, {"longest": 90}, {"longest": 80}}, "| 90 ms (worst 600) | 500 ms at most | yes |"},
		{servedSoon, series{{"longest": 501}}, "**no**"},
		{servedSoon, series{{"longest": 9}, {"longest": 9}, {"longest": 9, "failed": 1}}, ", 1 failed | 500 ms at most | **no** |"},
	} {
		for _, round := range c.rounds {
			if !round.has("failed") {
				round["failed"] = 0
			}
		}
		var got table
		got.setAgainstAim("row", c.aim, c.rounds)
		want(t, got.grid(), c.want)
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

// The page has every row of the suite, in its order.
func TestTurnsOnThePage(t *testing.T) {
	_, shown, _ := tableAbove(string(must(os.ReadFile("../docs/internals/benchmarks.md"))), "(`go -C bench run . turns`)")
	lines := strings.Split(strings.TrimSpace(shown), "\n")
	if len(lines) != 2+len(turnsRows) {
		t.Fatalf("the suite has %d rows, and the page shows\n%s", len(turnsRows), shown)
	}
	suite := table{Suite: "turns"}
	for i, row := range turnsRows {
		want(t, lines[2+i], "| "+suite.label(row.name)+" |")
	}
}

// The rows on cost are too large for TestSuites.
func TestRotate(t *testing.T) {
	redlocktest.RequireServer(t)
	loopback.run(func(b testbed) numbers {
		if b.refuses(10) || !b.refuses(0) {
			t.Error("a refusal is not told from a grant")
		}
		if got := b.rotate(10, 10, time.Millisecond); got.get("failed") > 0 || got.get("us") <= 0 {
			t.Error(got)
		}
		return nil
	})
}

// Bytes come back in order and no sooner than a round trip, and the end of a connection is passed on.
func TestDelayed(t *testing.T) {
	server := must(net.Listen("tcp", "127.0.0.1:0"))
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			_, _ = io.CopyN(conn, conn, 3)
			_ = conn.Close()
		}
	}()
	proxy := delayed(server.Addr().String(), roundTrip)
	defer proxy.Close()
	conn := must(net.Dial("tcp", proxy.Addr().String()))
	defer conn.Close()
	check(conn.SetDeadline(time.Now().Add(patience)))
	must(io.WriteString(conn, "ab"))
	time.Sleep(roundTrip / 6)
	began := time.Now()
	must(io.WriteString(conn, "c"))
	got, err := io.ReadAll(conn)
	if took := time.Since(began); string(got) != "abc" || err != nil || took < roundTrip {
		t.Errorf("%q after %v: %v", got, took, err)
	}
}
