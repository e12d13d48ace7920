package main

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

func TestInspect(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 5)
	voting(t, fleet, slowTTL)
	out, _ := operate(t, fleet, exitOK, "inspect", "deploy", "--table")
	wantAll(t, out, `^  deploy  is free: `, `^  5  127\.0\.0\.1:\d+  nothing`, `no node holds anything$`)

	k := holdsEverywhere(t, fleet, "deploy", "web-3 pid 4711")
	random, _, _ := strings.Cut(k.Value(), ":")
	fleet.Node(4).Client().Set(context.Background(), "deploy", "stray", time.Minute)
	out, _ = operate(t, fleet, exitOK, "inspect", "deploy", "--table")
	wantAll(t, out, `^  deploy  is held by web-3 pid 4711, since about \d{4}-.*, for another (?:[12]\d\.\d+|30\.00)s`,
		`^     NODE +HOLDS +LEFT +TOKEN$`, `^  1  127\.0\.0\.1:\d+  …`+random[len(random)-8:]+` web-3 pid 4711  (?:[12]\d\.\d+|30\.00)s +\d{16}$`,
		`^  5  127\.0\.0\.1:\d+  …ay +`, `^  4 of 5 nodes hold this value, 3 are needed; the nodes hold 2 different values`)

	waits, give := context.WithCancel(context.Background())
	defer give()
	other := library(t, fleet)
	go func() { _, _ = other.Lock(waits, "deploy") }()
	eventually(t, "somebody waits", func() bool {
		n, _ := fleet.Node(0).Client().Exists(context.Background(), node.QueueKey("deploy")).Result()
		return n > 0
	})
	out, _ = operate(t, fleet, exitOK, "inspect", "deploy", "--table")
	wantAll(t, out, `waiting for it: 1`)

	out, _ = operate(t, fleet, exitOK, "inspect", "deploy", "--values")
	s := decode[struct {
		Held          bool
		Holder, Value string
		Token         uint64
		Agree         int
		Since         time.Time
		Nodes         []struct {
			Value string
			Left  float64 `json:"left_ms"`
			Token uint64
		}
	}](t, out)
	if !s.Held || s.Holder != "web-3 pid 4711" || s.Value != k.Value() || s.Token != k.Token() || s.Agree != 4 || time.Since(s.Since).Abs() > time.Hour {
		t.Errorf("%+v, want the lock with token %d", s, k.Token())
	}
	if n := s.Nodes[0]; len(s.Nodes) != 5 || n.Value != k.Value() || n.Token != k.Token() || n.Left <= 0 {
		t.Errorf("nodes %+v", s.Nodes)
	}
}

// TestInspectShared: readers are counted, and named.
func TestInspectShared(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	l := library(t, fleet)
	ctx := context.Background()
	one, err := l.RLock(ctx, "config", redlock.Meta("web-1"))
	if err != nil {
		t.Fatal(err)
	}
	onAllNodes(t, fleet, "config", 1)
	out, _ := operate(t, fleet, exitOK, "inspect", "config", "--table")
	wantAll(t, out, `^  config  is shared by a reader \(web-1\), for another (?:[12]\d\.\d+|30\.00)s`, `^  3  127\.0\.0\.1:\d+  for readers  (?:[12]\d\.\d+|30\.00)s`,
		`^  3 of 3 nodes have readers, 2 are needed$`)
	if _, err := l.RLock(ctx, "config"); err != nil {
		t.Fatal(err)
	}
	out, _ = operate(t, fleet, exitOK, "inspect", "config", "--table")
	wantAll(t, out, `^  config  is shared by 2 readers \(web-1, …\)`)
	out, _ = operate(t, fleet, exitOK, "inspect", "config", "--values")
	if s := decode[struct{ Readers []string }](t, out); len(s.Readers) != 2 || !slices.Contains(s.Readers, one.Value()) {
		t.Errorf("readers %v, want %s and another", s.Readers, one.Value())
	}
}

// TestInspectBroken: what is not known is not taken for free.
func TestInspectBroken(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	holdsEverywhere(t, fleet, "deploy", "")
	fleet.Node(0).Kill()
	fleet.Node(1).Client().Del(context.Background(), "deploy")
	out, _ := operate(t, fleet, exitOK, "inspect", "deploy", "--table")
	wantAll(t, out, `^  deploy  may be held: `, `^  1  .*refused`, `^  2  .*nothing`, `1 did not answer$`)
	fleet.Node(1).Kill()
	out, _ = operate(t, fleet, exitNothing, "inspect", "deploy", "--table")
	wantAll(t, out, `^  deploy  too few nodes answered`)
	if s := decode[map[string]any](t, first(operate(t, fleet, exitNothing, "inspect", "deploy"))); s["known"] != false {
		t.Errorf("%v", s)
	}
}

func first(a, _ string) string { return a }

// After a restart tokens are ahead of the clocks, and say nothing of when a lock was taken.
func TestInspectTokenAhead(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	holdsEverywhere(t, fleet, "deploy", "web-3")
	for _, n := range fleet.Nodes() {
		ahead := time.Now().Add(time.Minute).UnixMicro()
		if err := n.Client().ZAdd(t.Context(), node.CountersKey, redis.Z{Score: float64(ahead), Member: node.Counter("deploy")}).Err(); err != nil {
			t.Fatal(err)
		}
	}
	out, _ := operate(t, fleet, exitOK, "inspect", "deploy", "--table")
	wantAll(t, out, `^  deploy  is held by web-3, for another`)
}

func TestUnlock(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	voting(t, fleet, slowTTL)
	out, _ := operate(t, fleet, exitOK, "unlock", "deploy", "--force")
	wantAll(t, out, `^deploy: nobody holds it, there is nothing to delete$`)

	holdsEverywhere(t, fleet, "deploy", "web-3")
	_, errs := operate(t, fleet, exitUsage, "unlock", "deploy")
	wantAll(t, errs, `^redlock: unlock asks before .* give --force$`)
	if len(fleet.Keys("deploy")["deploy"]) != 3 {
		t.Error("deleted without --force")
	}
	out, _ = operate(t, fleet, exitOK, "unlock", "deploy", "--force")
	wantAll(t, out, `^deploy: deleted; its holder, if it lives, may believe in it for another (?:[12]\d\.\d+|30\.00)s: until then two may hold it$`)
	if left := fleet.Keys("deploy"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}

	holdsEverywhere(t, fleet, "other", "web-3")
	fleet.Node(0).Kill()
	out, _ = operate(t, fleet, exitOK, "unlock", "other", "--force")
	wantAll(t, out, `^other: deleted, but 1 node did not answer: from there the holder may set it again`)
	out, _ = operate(t, fleet, exitOK, "unlock", "never", "--force")
	wantAll(t, out, `^never: nobody holds it on the nodes that answered, but 1 node did not\.`)
	fleet.Node(1).Kill()
	_, errs = operate(t, fleet, exitNothing, "unlock", "other", "--force")
	wantAll(t, errs, `^redlock: no quorum: 2 of 3 nodes did not vote`)
}

func TestInit(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	fleet.Node(2).Kill()
	_, errs := operate(t, fleet, exitNothing, "init")
	wantAll(t, errs, `^redlock: no quorum: all nodes must answer; node .*refused`)
	if err := fleet.Node(2).Restart(); err != nil {
		t.Fatal(err)
	}
	fleet.Node(1).Client().Set(context.Background(), "lock:a", "x", 0)
	_, errs = operate(t, fleet, exitBroken, "init")
	wantAll(t, errs, `has keys that may be locks; .* wait 10s`)
	for range 2 { // the second does nothing
		out, _ := operate(t, fleet, exitOK, "init", "--prefix", "mine:", "--max-ttl", "20s")
		wantAll(t, out, `^all 3 nodes vote, with a MaxTTL of 20s; `)
	}
	out, _ := operate(t, fleet, exitOK, "init") // its default is for new nodes
	wantAll(t, out, `^all 3 nodes vote, with a MaxTTL of 20s; `)
	_, errs = operate(t, fleet, exitExecUsage, "exec", "--name", "a", "--ttl", "30s", "--", "true")
	wantAll(t, errs, `above the MaxTTL of 20s .* redlock init --max-ttl 30s`)
	for _, d := range []string{"30s", "9s", "20s"} {
		out, _ = operate(t, fleet, exitOK, "init", "--max-ttl", d)
		wantAll(t, out, `^the MaxTTL of all 3 nodes is `+d+` now`)
		operate(t, fleet, exitOK, "exec", "--name", "a", "--ttl", d, "--", "true")
	}
	out, _ = operate(t, fleet, exitOK, "doctor", "--json")
	wantAll(t, out, `"max_ttl_ms": 20000,`, `"restart_ms": 30000,`, `before MaxTTL was lowered`)
	_, _, errs = inside("init", "--max-ttl", "1m", "--nodes", strings.Join(fleet.URLs()[:2], ","))
	wantAll(t, errs, `list 3 nodes, this one lists 2`)
	fleet.Node(0).Kill()
	operate(t, fleet, exitNothing, "init", "--max-ttl", "1m")
	if err := fleet.Node(0).RestartEmpty(); err != nil {
		t.Fatal(err)
	}
	_, errs = operate(t, fleet, exitBroken, "init", "--prefix", "mine:", "--max-ttl", "20s")
	wantAll(t, errs, `2 of 3 nodes are in use already; .*wait 20s`)
}

// TestSecrets: whatever is wrong with a URL, or with what stands behind it, no
// command tells the password.
func TestSecrets(t *testing.T) {
	t.Parallel()
	fleet := redlocktest.New(t, 3)
	good := strings.Join(fleet.URLs(), ",")
	bad := []string{
		strings.ReplaceAll(good, "redis://", "redis://u:hunter2@"), // the nodes know no such user
		"redis://u:hunter2@127.0.0.1:1/0," + good,                  // nobody there
		"redis://u:hunter2@h:1/x",
		"redis://u:hun/ter2@h:1",
		"u:hunter2@h:1",
		"rediss://u:hunter2@" + fleet.Node(0).Addr(),
	}
	for i, args := range []string{"exec --wait 0 --name a -- true", "doctor", "doctor --table", "inspect a", "inspect a --table", "unlock a --force", "init"} {
		words := strings.Fields(args)
		words = append([]string{words[0], "--node-timeout", "100ms"}, words[1:]...)
		check := func(urls string, status int, out, errs string) {
			t.Helper()
			if status == exitOK && !strings.HasPrefix(urls, "redis://u:hunter2@127.0.0.1:1/") {
				t.Errorf("%s of %s: exit status 0\n%s%s", args, urls, out, errs)
			}
			for _, part := range []string{"hunter2", "hun/ter2", "ter2"} {
				if strings.Contains(out+errs, part) {
					t.Errorf("%s: the password is printed:\n%s%s", args, out, errs)
				}
			}
		}
		for _, urls := range bad {
			status, out, errs := inside(append([]string{words[0], "--nodes", urls}, words[1:]...)...)
			check(urls, status, out, errs)
		}
		if slices.Contains(words, "--table") { // has been asked
			continue
		}
		urls := bad[i%len(bad)]
		status, out, errs := command(t, []string{"REDLOCK_NODES=" + urls}, words...)
		check(urls, status, out, errs)
		status, out, errs = command(t, []string{"REDLOCK_NODES=" + bad[0]}, words[0], "--help")
		if status != exitOK || strings.Contains(out+errs, "hunter2") || !strings.Contains(out, "REDLOCK_NODES") || !strings.Contains(out, "Exit status") {
			t.Errorf("%s --help: exit status %d\n%s%s", words[0], status, out, errs)
		}
	}
}

// TestCompletionScripts: every shell hears of every command and flag.
func TestCompletionScripts(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		status, out, errs := inside("completion", shell)
		if status != exitOK || errs != "" {
			t.Errorf("%s: exit status %d, stderr %q", shell, status, errs)
		}
		wantAll(t, out, `exec`, `recheck`, `-conflict-exit-code|-l conflict-exit-code`)
	}
	status, _, errs := inside("completion", "tcsh")
	if status != exitUsage {
		t.Errorf("exit status %d", status)
	}
	wantAll(t, errs, `^redlock: .*must be one of "bash","zsh","fish"`)
}

// TestSeconds: a number alone is one of seconds, for every flag that is a time.
func TestSeconds(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"exec --name a --ttl 4 --grace 3 -- true":         "--grace 3s: from 0s to half of the TTL of 4s",
		"exec --name a --wait=-1.5 -- true":               "--wait -1.5s: must not be below 0",
		"exec --name a --min-hold=-0.25 -- true":          "--min-hold -250ms: ",
		"exec --name a --wait 5x -- true":                 `--wait: expected a duration as 5s, 1m30s or 250ms but got "5x"`,
		"exec --name a --wait inf -- true":                `but got "inf"`,
		"demo --duration 0":                               "--duration 0s: from 1s to 24h",
		"demo --ttl 90":                                   "--ttl 1m30s: ",
		"chaos --duration .5":                             "--duration 500ms: ",
		"init --max-ttl 0.01 --nodes redis://h:1":         "TTL 10ms: ",
		"doctor --node-timeout 6 --nodes h:1 --max-ttl 9": "node 1: ",
	} {
		status, _, errs := inside(strings.Fields(args)...)
		if status != exitUsage && status != exitExecUsage {
			t.Errorf("%s: exit status %d", args, status)
		}
		wantAll(t, errs, `^redlock: .*`+regexp.QuoteMeta(want))
	}
}

func TestOperateUsage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args   string
		status int
		want   string
	}{
		{"exec --name a", exitExecUsage, "no command: give one after --"},
		{"exec --name a --", exitExecUsage, "no command: give one after --"},
		{"exec -- true", exitExecUsage, "missing flags: --name"},
		{"exec --name a --bogus -- true", exitExecUsage, "unknown flag --bogus"},
		{"exec --name= --wait=-1s --grace 6s -- true", exitExecUsage, `--name "": .*; --wait -1s: .*; --grace 6s: from 0s to half of the TTL of 10s`},
		{"exec --name a --min-hold=-1s -- true", exitExecUsage, "--min-hold -1s: must not be below 0"},
		{"exec --name a --wait 1s --try -- true", exitExecUsage, "--wait and --try can't be used together"},
		{"exec --name a --permits 2 --shared -- true", exitExecUsage, "--shared and --permits can't be used together"},
		{"exec --name a --name b --permits 2 -- true", exitExecUsage, "--permits: takes one --name"},
		{"exec --name a --permits 0 --nodes redis://127.0.0.1:1 -- true", exitExecUsage, "0 permits: must be from 1 to 100"},
		{"exec --name a -- true", exitExecUsage, "no nodes: give --nodes"},
		{"exec --name a --nodes redis://h:1 --ttl 20s --max-ttl 10s -- true", exitExecUsage, "TTL 20s: is above the MaxTTL of 10s"},
		{"doctor", exitUsage, "no nodes: give --nodes"},
		{"doctor --nodes h:1", exitUsage, "node 1: not a URL|unknown scheme"},
		{"doctor --json --table", exitUsage, "--json and --table can't be used together"},
		{"inspect", exitUsage, `expected "<name>"`},
		{"inspect a", exitUsage, "no nodes: give --nodes"},
		{"unlock a --force", exitUsage, "no nodes: give --nodes"},
		{"init", exitUsage, "no nodes: give --nodes"},
		{"init --max-ttl 10ms --nodes redis://h:1", exitUsage, "TTL 10ms: what is left"},
	} {
		status, out, errs := inside(strings.Fields(c.args)...)
		if status != c.status || out != "" {
			t.Errorf("%s: exit status %d, want %d; stdout %q", c.args, status, c.status, out)
		}
		wantAll(t, errs, `^redlock: .*(`+c.want+`)`)
	}
}
