package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlocktest"
)

func TestDemoPiped(t *testing.T) {
	t.Parallel()
	status, out, errs := command(t, nil, "demo", "--duration", "2s")
	if status != exitOK || errs != "" {
		t.Errorf("exit status %d, stderr %q", status, errs)
	}
	wantAll(t, out,
		`^   0\.000s  5 embedded nodes, 8 workers on 3 names and 2 on "backup" through 2 Lockers, TTL 2s, for 2s; seed \d+$`,
		`^   \d\.\d{3}s  node \d: (kill|pause|slow down|cut off)$`,
		`^   [12]\.\d{3}s  acquired \d+ \(\+\d+\)  overlaps 0  tokens rising  waiting \d+  gave up \d+  renewed 0  lost 0  shared \d+  voting \d/5$`,
		`^verdict  no lock had a holder too many, tokens rose$`,
		`^  acquisitions  [1-9][\d,]* +8 workers, 3 names, 2 Lockers, 2\.00s$`,
		`^  overlaps      0 `,
		`^  tokens        rising     [1-9][\d,]*, each compared`,
		`^  readers       0 +beside a writer; \d+ reads, \d+ writes of "catalog"$`,
		`^  permits       0 +beyond the 2 of "uploads"; [1-9]\d* taken$`,
		`^  pairs         \d+ +two of the 3 names at once, by multilock$`,
		`^  availability  \d+\.\d %  +\d+ of 20 slots of 100ms`,
		`^  longest gap   `,
		`^  waits         p50 \S+ +p99 \S+, max \S+;`,
		`^  gave up       \d+ `,
		`^  late releases \d+ `,
		`^  renewed holds \d+ `,
		`^  losses        0 `,
		`^  faults        [1-9]\d* +kill \d, pause \d, slow down \d, cut off \d$`,
		`^  quarantines   \d `,
		`^  keys left     0 +on all 5 nodes, `,
		`redlock demo --duration 2s --ttl 2s --seed \d+$`)
	if strings.Contains(out, "\x1b") {
		t.Errorf("escape sequences in a pipe:\n%q", out)
	}
	for _, line := range strings.Split(out[strings.Index(out, "verdict"):], "\n") {
		if len(line) > 80 {
			t.Errorf("the verdict is wider than 80 columns: %q", line)
		}
	}
}

// TestDemoShowsAll runs the demo until everything has had its turn: a node that
// comes back empty, a quarantine that ends, an outage, a hold that is renewed, and
// one that an operator deletes. Then it is interrupted. Whoever logs to stderr on
// the way, go-redis for one, spoils the view.
func TestDemoShowsAll(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process cannot be interrupted from outside on Windows")
	}
	t.Parallel()
	var out, errs lockedBuffer
	cmd := exec.Command(binary, "demo", "--seed", "1", "--workers", "2")
	cmd.Stdout, cmd.Stderr = &out, &errs
	started(t, cmd)
	turns := []string{`node \d: restart empty$`, `node \d: votes again, \S+s after the restart`,
		`quorum lost: 2 of 5 nodes vote, 3 needed$`, `quorum back: [34] of 5 nodes vote$`, `  renewed [1-9]\d*  lost [1-9]`,
		`operator: ForceUnlock of "backup", which w\d+ holds$`, `lock lost: w\d+, "backup", token \d{16}, told \S+ after ForceUnlock$`}
	left := slices.Clone(turns)
	eventually(t, "all has had its turn, or the run is over", func() bool {
		text := out.String()
		for len(left) > 0 && regexp.MustCompile("(?m)"+left[0]).MatchString(text) {
			left = left[1:]
		}
		return len(left) == 0 || strings.Contains(text, "verdict")
	})
	_ = cmd.Process.Signal(os.Interrupt)
	if err := cmd.Wait(); err != nil || errs.String() != "" {
		t.Errorf("%v, stderr %q", err, errs.String())
	}
	wantAll(t, out.String(), turns...)
	wantAll(t, out.String(), `^verdict  no lock had`, `Lockers, \S+s of 15s$`, `^  tokens        rising `, `^  renewed holds [1-9]`,
		`^  losses        [1-9] +[1-9]\d* told`, `^  quarantines   [1-9] .*; [1-9] voted again$`, `keys left     0 +on all 5`)
}

func TestUsage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args string
		want string // on stderr
	}{
		{"demo --bogus", "unknown flag --bogus"},
		{"bogus", "unexpected argument bogus"},
		{"demo --duration 0s --workers=-1 --ttl 1ms", `--duration 0s: .*; --workers -1: .*; --ttl 1ms: `},
		{"demo --seed x", `--seed`},
		{"demo --nodes redis://u:hunter2@h:1/x,redis://b:1", "configuration: node 1: "},
		{"demo --nodes redis://u:hun/ter2@h:1", "configuration: node 1: not a URL"},
		{"demo --nodes redis://u:%hunter2@h:1", "configuration: node 1: not a URL"},
		{"demo --nodes u:hunter2@h:1", "configuration: node 1: not a URL"},
		{"demo redis://u:hunter2@h:1", "unexpected argument .hidden."},
		{"demo --node=redis://u:hunter2@h:1", "unknown flag --node"},
		{"demo --seed redis://u:hunter2@h:1", "--seed: .*hidden"},
		{"redis://u:hunter2@h:1", "unexpected argument .hidden."},
	} {
		status, out, errs := inside(strings.Fields(c.args)...)
		if status != exitUsage {
			t.Errorf("%s: exit status %d", c.args, status)
		}
		wantAll(t, errs, `^redlock: .*`+c.want)
		for _, part := range []string{"hunter2", "hun/ter2", "ter2"} {
			if strings.Contains(out+errs, part) {
				t.Errorf("%s: the password is printed:\n%s%s", c.args, out, errs)
			}
		}
	}
}

func TestHelp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args string
		want []string
	}{
		{"", []string{`^Usage: redlock <command>`, `^    redlock demo$`, `^  version`}},
		{"--help", []string{`^Usage: redlock <command>`}},
		{"demo --help", []string{`^Examples:$`, `^    redlock demo --duration 1m --seed 42$`, `--nodes=URL`, `\$REDLOCK_NODES`,
			`in quarantine`, `^Exit status:$`, `^    1  a lock had a holder too many: `}},
		{"--version", []string{`^redlock \S+ .*go1`}},
		{"version", []string{`^redlock \S+ .*go1\.\d+\S* ` + runtime.GOOS + "/" + runtime.GOARCH}},
	} {
		status, out, errs := command(t, []string{"REDLOCK_NODES=redis://u:hunter2@h:1"}, strings.Fields(c.args)...)
		if status != exitOK || errs != "" {
			t.Errorf("redlock %s: exit status %d, stderr %q", c.args, status, errs)
		}
		wantAll(t, out, c.want...)
		if strings.Contains(out, "hunter2") {
			t.Errorf("redlock %s: prints the environment:\n%s", c.args, out)
		}
	}
}

const nodesRefused = "not all of the nodes are new: .* after a quarantine$"

// TestDemoOnNodes runs on a fleet that is not the demo's own. Nodes that Bootstrap
// refuses are told in a line, and what other clients agreed on must be met.
func TestDemoOnNodes(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, 10*time.Second)
	fleet.Node(0).Client().FlushAll(context.Background())
	args := []string{"demo", "--workers", "2", "--duration", "1s", "--ttl", "10s"}
	status, out, errs := command(t, environ(fleet), args...)
	if status != exitOK || errs != "" {
		t.Errorf("exit status %d, stderr %q\n%s", status, errs, out)
	}
	wantAll(t, out, nodesRefused)
	ranOnNodes(t, fleet, out)
	status, _, errs = command(t, environ(fleet), append(args, "--ttl", "30s")...)
	if status != exitUsage {
		t.Errorf("too long a TTL: exit status %d", status)
	}
	wantAll(t, errs, "above the MaxTTL of 10s")
}

// TestDemoOnSlowNodes: nodes that take longer than the usual node timeout are given
// more time, and it is said. That others use them is no news.
func TestDemoOnSlowNodes(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, 10*time.Second)
	for _, n := range fleet.Nodes() {
		n.Delay(60 * time.Millisecond) // in each direction; the usual time-out is 100 ms
	}
	status, out, errs := command(t, environ(fleet), "demo", "--duration", "1s")
	if status != exitOK || errs != "" {
		t.Errorf("exit status %d, stderr %q\n%s", status, errs, out)
	}
	wantAll(t, out, `slow nodes, or a busy machine: a lock took \S+, so that a node has 800ms to answer$`)
	if regexp.MustCompile("(?m)" + nodesRefused).MatchString(out) {
		t.Errorf("nodes that are in use are refused:\n%s", out)
	}
}

// TestTooLittle: eight locks in a quarter of a minute show nothing, however they went.
func TestTooLittle(t *testing.T) {
	for tried, want := range map[int]int{0: exitNothing, 8: exitNothing, 74: exitNothing, 75: exitOK} {
		v := verdict{elapsed: 15 * time.Second}
		v.stats.took[asOne], v.stats.took[asReader] = tried/2, tried-tried/2
		text := v.headline().render(0, false)
		if got := v.status(); got != want || strings.Contains(text, "tokens rose") != (want == exitOK) || len(text) > 80 {
			t.Errorf("%d acquisitions: status %d, %q", tried, got, text)
		}
		v.stats.overlaps = 1
		if got := v.status(); got != exitBroken {
			t.Errorf("%d acquisitions and an overlap: status %d", tried, got)
		}
	}
}

func ranOnNodes(t *testing.T, fleet *redlocktest.Fleet, out string) {
	t.Helper()
	wantAll(t, out, `no faults injected, keys redlock-demo:\*$`, `^  overlaps      0 `,
		`^  faults        0 +injected: the nodes are yours$`, `^  keys left     0 +on all \d nodes`)
	if keys := fleet.Keys(prefix + "*"); len(keys) > 0 {
		t.Errorf("left on the nodes: %v", keys)
	}
}

func TestDemoOnNodesWithPassword(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	fleet := redlocktest.New(t, 3, redlocktest.Processes(), redlocktest.Args("--requirepass", "hunter2"))
	urls := func(password string) string {
		return strings.ReplaceAll(strings.Join(fleet.URLs(), ","), "redis://", "redis://:"+password+"@")
	}
	for password, want := range map[string]int{"hunter2": exitOK, "wrong4711": exitNothing} {
		status, out, errs := command(t, nil, "demo", "--workers", "2", "--duration", "1s", "--nodes", urls(password))
		if status != want {
			t.Errorf("%s: exit status %d, want %d:\n%s%s", password, status, want, out, errs)
		}
		if strings.Contains(out+errs, password) {
			t.Errorf("the password is printed:\n%s%s", out, errs)
		}
		if want == exitOK {
			ranOnNodes(t, fleet, out)
			continue
		}
		wantAll(t, errs, `^redlock: no quorum: 3 of 3 nodes did not vote, .*check the user name and password`)
		if out != "" {
			t.Errorf("it goes on:\n%s", out)
		}
	}
}

// fake is a lock that everybody gets.
type fake struct {
	until  time.Time
	token  uint64
	unlock func()
}

func (f fake) Context() context.Context     { return context.Background() }
func (f fake) Until() time.Time             { return f.until }
func (f fake) Token() uint64                { return f.token }
func (f fake) Unlock(context.Context) error { f.unlock(); return nil }

// sideBySide are demos that sleep most of the time.
type sideBySide struct{ sync.WaitGroup }

// demo runs one whose locks are planted, and checks what it comes to.
func (s *sideBySide) demo(t *testing.T, what string, plant acquire, want int, text []string) {
	s.Go(func() {
		var out, errs bytes.Buffer
		if got := (app{&out, &errs, os.Getenv, plant}).main([]string{"demo", "--duration", "2s", "--seed", "1"}); got != want {
			t.Errorf("%s: exit status %d, want %d", what, got, want)
		}
		wantAll(t, out.String(), text...)
	})
}

// TestPlantedOverlap shows that the demo can fail, and that it fails for the
// overlap: the same locks, over before they were returned, are fine.
func TestPlantedOverlap(t *testing.T) {
	t.Parallel()
	var all sideBySide
	for _, c := range []struct {
		valid time.Duration
		want  int
		text  []string
	}{
		{time.Second, exitBroken, []string{`OVERLAP: w\d+ and w\d+ held "\w+" at once for \S+, until \d\.\d+s$`,
			`^verdict  A LOCK HAD A HOLDER TOO MANY$`, `^  overlaps      [1-9]`}},
		{-time.Nanosecond, exitOK, []string{`^verdict  no lock had a holder too many, tokens rose$`, `^  overlaps      0 `, `^  tokens        rising     0,`}},
	} {
		var token atomic.Uint64
		all.demo(t, fmt.Sprintf("valid for %v", c.valid), func(context.Context, int, want) (held, error) {
			return fake{time.Now().Add(c.valid), token.Add(1), func() {}}, nil
		}, c.want, c.text)
	}
	all.Wait()
}

// TestPlantedTokens does the same for tokens: locks that exclude, with tokens
// that rise, stay, or fall for once.
func TestPlantedTokens(t *testing.T) {
	t.Parallel()
	var all sideBySide
	for _, c := range []struct {
		what  string
		token func(n uint64) uint64
		want  int
		text  []string
	}{
		{"rising", func(n uint64) uint64 { return n }, exitOK, []string{`^verdict  no lock had a holder too many, tokens rose$`, `^  tokens        rising `}},
		{"the same", func(uint64) uint64 { return 7 }, exitBroken, []string{`TOKEN: w\d+ got "\w+" with 7, after w\d+ with 7$`,
			`^verdict  TOKENS DID NOT RISE$`, `^  overlaps      0 `, `^  tokens        \d+ violations `}},
		{"one too low", func(n uint64) uint64 {
			if n == 20 {
				return 1
			}
			return n
		}, exitBroken, []string{`TOKEN: w\d+ got "\w+" with 1, after`, `^verdict  TOKENS DID NOT RISE$`, `^  tokens        1 violation `}},
	} {
		var mu sync.Mutex
		var n uint64
		free := map[string]chan struct{}{longName: make(chan struct{}, 1)}
		for _, name := range names {
			free[name] = make(chan struct{}, 1)
		}
		all.demo(t, c.what, func(ctx context.Context, _ int, x want) (held, error) {
			name := x.String() // nobody gets what is not in free
			select {
			case free[name] <- struct{}{}:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			mu.Lock()
			defer mu.Unlock()
			n++
			return fake{time.Now().Add(time.Minute), c.token(n), func() { <-free[name] }}, nil
		}, c.want, c.text)
	}
	all.Wait()
}
