package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlocktest"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

func want(t *testing.T, got any, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), part) {
		t.Errorf("no %q in\n%v", part, got)
	}
}

func TestFlags(t *testing.T) {
	for _, args := range []string{"", "nonsense", "faults --rounds 0", "faults --nonsense", "faults more", "faults --rows a", "turns --rows (",
		"turns --rows nonsense", "throughput --rows nonsense", "page"} {
		if command(strings.Fields(args)) == nil {
			t.Errorf("%q: no error", args)
		}
	}
	for args, flags := range map[string]string{
		"cost --json a":           "5 2s 10000 go -C bench run . cost.",
		"cost -json=a --short":    "1 400ms 1000 go -C bench run . cost --short.",
		"cost --each 1s --short":  "1 1s 1000",
		"cost --short --rounds 5": "5 400ms 1000",
	} {
		r := must(parse(strings.Fields(args)))
		want(t, fmt.Sprintf("%d %v %d %s.", r.rounds, r.each, r.locks, r.Command), flags)
	}
}

// A page gets the new numbers of the tables that were asked for, and all else on it stays. A suite
// that fails says why, and keeps what it has.
func TestPageAndFile(t *testing.T) {
	redlocktest.RequireServer(t)
	defer delete(suites, "fake")
	suites["fake"] = func(r *run) {
		var turns float64
		all := r.inTurns("", 2, func(int) numbers { turns++; return numbers{"n": turns} }) // 1, 4, 5 and 2, 3, 6
		r.set("one[ more]", "a", "$n[ (${ratio.1})]|${failed.0} failed", numbers{"n": all[0].median("n"), "ratio": all[1].ratio("n", all[0]), "failed": 0})
		r.set("two", "b", "$n|${failed.0} failed", numbers{"n": all[0].sum("n"), "failed": all[1].max("n")})
		if r.file != "" {
			check(errors.New("no nodes"))
		}
	}
	const rest = "\nWords.\n(`go -C bench run . fake --rounds 3`)\n(`go -C bench run . fake`)\n\n## B\n\n|  | c |\n\n(`go -C bench run . cost`)\n"
	file := filepath.Join(t.TempDir(), "page.md")
	const whole = "|  | a | b |\n| --- | --- | --- |\n| one more | 4.00 (1.2) | – |\n| two | – | 10.0, 6 failed |\n"
	for old, fresh := range map[string]string{
		"|  | old |\n| --- | --- |\n":                          whole,
		"|  | a |\n| --- | --- |\n| one | 1 |\n| gone | 1 |\n": whole,
		"|  | a |\n| --- | --- |\n| two | – |\n| one | 1 |\n":  "|  | a |\n| --- | --- |\n| two | – |\n| one | 4.00 |\n",
		"|  | two |\n| --- | --- |\n| b | 1 |\n":               "|  | two |\n| --- | --- |\n| b | 10.0, 6 failed |\n",
	} {
		check(os.WriteFile(file, []byte("## A\n\n"+old+rest), 0o644))
		want(t, command([]string{"page", file, "fake"}), "<nil>")
		want(t, string(must(os.ReadFile(file))), "## A\n\n"+fresh+rest)
	}
	want(t, command([]string{"page", file, "fast"}), `"fast"`)
	want(t, command([]string{"fake", "--rounds=3", "--json", file}), "no nodes")
	want(t, string(must(os.ReadFile(file))), `"ratio": 1.2`)
}

// fake is a lock with room for so many, first come, first served. From a call on it fails.
func fake(room, fails int) []subject {
	free, calls := make(chan struct{}, room), 0
	s := subject{lock: func(context.Context, string) (unlocker, error) {
		free <- struct{}{}
		if room == 1 {
			if calls++; calls >= fails {
				time.Sleep(holdTime)
				<-free
				return nil, context.DeadlineExceeded
			}
		}
		return func(context.Context) error { <-free; return nil }, nil
	}}
	return []subject{s, s}
}

func TestWaiting(t *testing.T) {
	defer func() { use = exactly }()
	use = time.Sleep
	synctest.Test(t, func(t *testing.T) {
		// Each of four waits for the three others. The last three began in time, and had it later.
		want(t, queue(fake(1, 99), 4, 1, 20*holdTime), "acquired:23 calls:23 failed:0 max:3 p50:3 p99:3 percent:0 rate:1000 twice:0")
		got := &table{}
		withoutServers := func(n numbers) series {
			n["scripts"] = 0
			n["commands"] = 0
			return series{n}
		}
		got.setContest("one", "broken", withoutServers(queue(fake(1, 0), 1, 1, 5*holdTime)))
		want(t, got.grid(), "| 0, 5 of 5 failed |")
		want(t, attempt(func() { got.setContest("four", "open", withoutServers(queue(fake(4, 99), 4, 1, 20*holdTime))) }), "too many")
		var took load.Sample
		want(t, fmt.Sprint(pass(fake(1, 3), time.Second, &took), took.Took), "1 [0s]") // one hand-over, then one waits in vain
	})
	for _, c := range []struct {
		turns []turn
		want  float64
	}{
		{nil, 0},
		{[]turn{{0, 3}, {1, 2}}, 0},
		{[]turn{{6, 7}, {2, 4}, {1, 2}, {0, 5}}, 0.25},
		{[]turn{{0, 9}, {1, 2}, {3, 4}}, 1. / 3},
		{[]turn{{0, 2}, {3, 4}, {5, 6}}, 0},
		{[]turn{{0, 9}, {0, 1}, {0, 2}}, 0}, // at once is not later
	} {
		if got := overtaken(c.turns); got != c.want {
			t.Errorf("%v: %v are overtaken", c, got)
		}
	}
}

// The commands of a script are counted too, what asks for the count is not.
func TestServed(t *testing.T) {
	redlocktest.RequireServer(t)
	fleet := redlocktest.New(t, 3, redlocktest.Processes())
	since := served(fleet)
	for _, n := range fleet.Nodes() {
		check(n.Client().Eval(t.Context(), `redis.call("SET", "a", 1) return redis.call("GET", "a")`, nil).Err())
	}
	if got := since(); got.get("scripts") != 1 || got.get("commands") != 3 || got.get("scripts_us") <= 0 {
		t.Error(got)
	}
}
