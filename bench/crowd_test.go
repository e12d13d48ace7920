package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/racecrash" // bubbles, and -race
)

// complete checks that every row has a cell with numbers for every column, and
// that the suite's charts find what they draw.
func complete(t *testing.T, suite string, table *table, rows int) {
	t.Helper()
	if len(table.Rows) != rows {
		t.Errorf("%s: %d rows, want %d", suite, len(table.Rows), rows)
	}
	for _, r := range table.Rows {
		for _, column := range table.Columns {
			if c := r.Cells[column]; c.Text == "" || len(c.Numbers) == 0 {
				t.Errorf("%s: %s, %s: %+v", suite, r.Name, column, c)
			}
		}
	}
	for _, c := range drawn[suite] {
		d := c.draw(table)
		if len(d.panels) != 2 {
			t.Errorf("%s%s: a chart of %d panels", suite, c.more, len(d.panels))
		}
		for _, p := range d.panels {
			if len(p.series) < 3 {
				t.Errorf("%s%s: %s shows only %d", suite, c.more, p.heading, len(p.series))
			}
		}
	}
}

func TestMain(m *testing.M) {
	if os.Getenv(jobEnv) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestCrowdSuites(t *testing.T) {
	redlocktest.RequireServer(t)
	for suite, rows := range map[string]int{"crowd": 10, "bystanders": 3} {
		table, err := suites[suite](settings{rounds: 1, each: 100 * time.Millisecond, locks: 40, log: io.Discard})
		if err != nil {
			t.Fatal(err)
		}
		if len(table.Rows) != rows {
			t.Errorf("%s: %d rows, want %d", suite, len(table.Rows), rows)
		}
		for _, r := range table.Rows {
			n := r.Cells["`redlock`"].Numbers
			if n["seconds"]+n["ms"]+n["tries"] <= 0 || suite == "crowd" && n["failed"]+n["lost"] > 0 {
				t.Errorf("%s: %v", r.Name, n)
			}
		}
	}
}

func TestContendSuite(t *testing.T) {
	redlocktest.RequireServer(t)
	table, err := contend(settings{rounds: 1, each: 50 * time.Millisecond, log: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	complete(t, "contend", table, 3*5)
	for _, column := range table.Columns {
		for _, waiters := range []int{2, 8, 32} {
			row := fmt.Sprintf("%d waiters: ", waiters)
			if n, _ := table.number(row+"acquisitions per second", column, "acquired"); n < 1 {
				t.Errorf("%s%s took none", row, column)
			}
			if n, _ := table.number(row+"commands", column, "scripts"); n <= 0 {
				t.Errorf("%s%s: no scripts", row, column)
			}
			if strings.HasPrefix(column, "`redlock`") {
				if n, _ := table.number(row+"acquisitions per second", column, "failed"); n > 0 {
					t.Errorf("%s%s: %v failed", row, column, n)
				}
			}
		}
	}
}

func TestHandoverSuite(t *testing.T) {
	redlocktest.RequireServer(t)
	table, err := handover(settings{rounds: 2, each: 50 * time.Millisecond, log: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	complete(t, "handover", table, 1)
	for _, column := range table.Columns {
		n := table.Rows[0].Cells[column].Numbers
		if n["times"] < 1 || n["p50"] <= 0 || n["p99"] < n["p50"] || (kindOf(column) == "own" && (n["times"] < 2 || n["failed"] > 0)) {
			t.Errorf("%s: %v", column, n)
		}
	}
}

func TestNodesSuite(t *testing.T) {
	redlocktest.RequireServer(t)
	table, err := nodes(settings{rounds: 1, each: 30 * time.Millisecond, log: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	complete(t, "nodes", table, 2*5)
	for _, r := range table.Rows {
		for _, column := range table.Columns {
			if n := r.Cells[column].Numbers; n["rate"] <= 0 || n["p50"] <= 0 {
				t.Errorf("%s, %s: %v", r.Name, column, n)
			}
		}
	}
}

func TestWaitersSuite(t *testing.T) {
	redlocktest.RequireServer(t)
	table, err := waiters(settings{rounds: 1, each: 50 * time.Millisecond, log: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	complete(t, "waiters", table, 3*5)
	if len(table.Columns) != 2 {
		t.Errorf("columns %q", table.Columns)
	}
	for _, column := range table.Columns {
		for _, n := range []int{2, 20, 200} {
			row := fmt.Sprintf("%d waiters: ", n)
			if got, _ := table.number(row+"acquisitions per second", column, "acquired"); got < float64(n) {
				t.Errorf("%s%s: %v acquisitions", row, column, got)
			}
		}
	}
}

// simulated has the time for which locks are held pass in a bubble too.
func simulated(t *testing.T) {
	use = time.Sleep
	t.Cleanup(func() { use = exactly })
}

// Four take turns of a millisecond: each waits for the three others.
func TestQueue(t *testing.T) {
	simulated(t)
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{}, 1) // first come, first served
		sub := subject{lock: func(context.Context, string) (func(context.Context) error, error) {
			free <- struct{}{}
			return func(context.Context) error { <-free; return nil }, nil
		}}
		c, turns := queue([]subject{sub}, 4, 1, 20*time.Millisecond)
		if c.acquired != 23 || len(turns) != 23 || c.rate != 1000 || c.twice > 0 || c.overtaken > 0 || c.waits.errors > 0 {
			t.Errorf("%+v", c) // the last three began in time, and had it later
		}
		if p50, top := c.waits.Quantile(0.5), c.waits.Quantile(1); p50 != 3*holdTime || top != 3*holdTime {
			t.Errorf("waits of %v, at most %v", p50, top)
		}
	})
}

// The time counts from the call of Unlock, and a waiter that nobody wakes ends
// it.
func TestPass(t *testing.T) {
	for want, c := range map[string]struct{ wakes, times, errors int }{
		"until the time is over": {1000, 2, 0},
		"until one is not woken": {2, 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			free, wakes := make(chan struct{}, 1), 0
			lock := func(ctx context.Context, _ string) (func(context.Context) error, error) {
				free <- struct{}{}
				if wakes++; wakes > c.wakes {
					return nil, context.DeadlineExceeded
				}
				return func(context.Context) error {
					time.Sleep(2 * time.Millisecond)
					<-free
					time.Sleep(5 * time.Millisecond) // nobody waits for the rest
					return nil
				}, nil
			}
			e := entrant{open: func(*redlocktest.Fleet) (subject, error) {
				try := func(context.Context, string) (func(context.Context) error, error) {
					time.Sleep(time.Millisecond)
					return nil, redlock.ErrHeld
				}
				return subject{try: try, lock: lock, close: func() {}}, nil
			}}
			got, err := pass(e, nil, 2*longHold)
			if err != nil || len(got.Took) < c.times || got.errors != c.errors || got.Quantile(0) != 2*time.Millisecond || got.Quantile(1) != 2*time.Millisecond {
				t.Errorf("%s: %v, %d errors, %v", want, got.Took, got.errors, err)
			}
		})
	}
}

// A lock that lets everybody in is found out, and is an error.
func TestTwoAtOnce(t *testing.T) {
	simulated(t)
	synctest.Test(t, func(t *testing.T) {
		open := subject{lock: func(context.Context, string) (func(context.Context) error, error) {
			return func(context.Context) error { return nil }, nil
		}}
		c, _ := queue([]subject{open}, 4, 1, 20*time.Millisecond)
		if c.acquired != 20+19+18+17 || c.twice < 3*20 {
			t.Errorf("%d of %d were not alone", c.twice, c.acquired)
		}
		table := &table{}
		if err := table.setContest(4, "open", []contest{c}); err == nil || !strings.Contains(err.Error(), "too many") {
			t.Errorf("error %v", err)
		}
		if n, _ := table.number("4 waiters: two held it at once", "open", "times"); n != float64(c.twice) {
			t.Errorf("%v times in the table, %d counted", n, c.twice)
		}
	})
}

// What fails is counted, and told.
func TestQueueThatFails(t *testing.T) {
	simulated(t)
	synctest.Test(t, func(t *testing.T) {
		broken := subject{lock: func(context.Context, string) (func(context.Context) error, error) {
			time.Sleep(time.Millisecond)
			return nil, redlock.ErrNoQuorum
		}}
		c, _ := queue([]subject{broken}, 2, 1, 5*time.Millisecond)
		if c.acquired != 0 || c.waits.errors != 5+4 || c.rate != 0 || c.overtaken != 0 {
			t.Errorf("%+v", c)
		}
		table := &table{Columns: []string{"broken"}}
		if err := table.setContest(2, "broken", []contest{c}); err != nil || !strings.Contains(table.markdown(), "9 of 9 failed |") {
			t.Errorf("%v in\n%s", err, table.markdown())
		}
	})
}

func TestOvertaken(t *testing.T) {
	for name, c := range map[string]struct {
		turns []turn
		more  int
		want  float64
	}{
		"nobody":                          {nil, 1, 0},
		"in order":                        {[]turn{{0, 1}, {1, 2}, {2, 3}, {3, 4}}, 0, 0},
		"by one, which is not more":       {[]turn{{0, 3}, {1, 2}}, 1, 0},
		"by one, of none":                 {[]turn{{0, 3}, {1, 2}}, 0, 0.5},
		"by two":                          {[]turn{{0, 5}, {1, 2}, {2, 4}, {6, 7}}, 1, 0.25},
		"by two that came in turn":        {[]turn{{0, 9}, {1, 2}, {3, 4}}, 1, 1. / 3},
		"began before, served before":     {[]turn{{0, 1}, {0, 2}, {1, 5}}, 0, 0},
		"came after it was served":        {[]turn{{0, 2}, {3, 4}, {5, 6}}, 0, 0},
		"at once, which is no later call": {[]turn{{0, 9}, {0, 1}, {0, 2}}, 1, 0},
	} {
		for range 2 { // whatever order they are given in
			if got := overtaken(slices.Clone(c.turns), c.more); got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
			slices.Reverse(c.turns)
		}
	}
}

// The commands of a script are counted too, what asks for the count is not.
func TestServed(t *testing.T) {
	redlocktest.RequireServer(t)
	ctx := context.Background()
	fleet := redlocktest.New(t, 3, redlocktest.Processes())
	before, err := served(fleet)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range fleet.Nodes() {
		for range 2 {
			if err := n.Client().Eval(ctx, `redis.call("SET", KEYS[1], 1) return redis.call("GET", KEYS[1])`, []string{"a"}).Err(); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Client().Get(ctx, "a").Err(); err != nil {
			t.Fatal(err)
		}
	}
	after, err := served(fleet)
	if err != nil {
		t.Fatal(err)
	}
	got := after.since(before, fleet.Len())
	if got.scripts != 3*2 || got.commands != 3*(2+4+1) || got.scriptMicros <= 0 {
		t.Errorf("%+v", got)
	}
}

func TestShort(t *testing.T) {
	redlocktest.RequireServer(t)
	var got settings
	suites["recorded"] = func(s settings) (*table, error) { got = s; return nil, nil }
	defer delete(suites, "recorded")
	for _, c := range []struct {
		args   []string
		rounds int
		each   time.Duration
		locks  int
	}{
		{[]string{"recorded"}, 5, 2 * time.Second, 10_000},
		{[]string{"recorded", "--short"}, 1, 400 * time.Millisecond, 1000},
		{[]string{"recorded", "--each", "1s", "--short"}, 1, time.Second, 1000},
		{[]string{"recorded", "--short", "--rounds", "5"}, 5, 400 * time.Millisecond, 1000},
	} {
		if err := run(c.args); err != nil || got.rounds != c.rounds || got.each != c.each || got.locks != c.locks {
			t.Errorf("%q: %+v, %v", c.args, got, err)
		}
	}
}
