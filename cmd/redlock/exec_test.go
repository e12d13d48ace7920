//go:build unix

package main

import (
	"io"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// execLine is the command line of a shell script under the lock "a".
func (b bed) execLine(flags, script string) []string {
	usual := []string{binary, "exec", "--nodes", b.list(), "--ttl", slowTTL.String(), "--node-timeout", slowTimeout.String(), "--name", "a"}
	return slices.Concat(usual, strings.Fields(flags), []string{"--", "sh", "-c", script})
}

// exec starts it, by way of another program if there is one, and in a session of its own:
// no terminal that the tests may have counts.
func (b bed) exec(flags, script string, by ...string) *child {
	words := append(by, b.execLine(flags, script)...)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return start(b.t, cmd)
}

// free checks that no lock is left.
func (b bed) free() {
	b.t.Helper()
	if left := b.Keys("[abc]*"); len(left) > 0 {
		b.t.Errorf("left on the nodes: %v", left)
	}
}

// queued waits until somebody waits for a name.
func (b bed) queued(name string) {
	eventually(b.t, "it waits for "+name, func() bool { return len(b.Keys(node.QueueKey(name))) > 0 })
}

// scenes are tests that run side by side, each on three nodes that vote.
type scenes map[string]func(*testing.T, bed)

func (all scenes) play(t *testing.T) {
	t.Parallel()
	for what, scene := range all {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			scene(t, voting(t))
		})
	}
}

// TestExecStreams: input, output and error are the command's, to the byte.
func TestExecStreams(t *testing.T) {
	t.Parallel()
	want := strings.Repeat("\x00\xff\r\n\x1b[31m", 20000)
	cmd := exec.Command(binary, voting(t).execLine("", "cat; echo done >&2")[1:]...)
	cmd.Stdin = strings.NewReader(want)
	k := start(t, cmd)
	k.ends(0, `\Adone\n\z`)
	if got := read(k.out); got != want {
		t.Errorf("%d bytes of %d came through", len(got), len(want))
	}
}

func TestExecWaits(t *testing.T) {
	scenes{
		"for a lock, and has a larger token": func(t *testing.T, b bed) {
			first := b.hold("a", "")
			k := b.exec("", `echo $REDLOCK_TOKEN`)
			b.queued("a")
			must(t, first.Unlock(t.Context()))
			if token := k.pid(); uint64(token) <= first.Token() {
				t.Errorf("token %d after %d", token, first.Token())
			}
			k.ends(0)
		},
		"for a permit": func(t *testing.T, b bed) {
			first := b.everywhere(b.library().Semaphore("a", 1).Acquire(t.Context()))
			k := b.exec("--permits 1", `echo $REDLOCK_NAME`)
			eventually(t, "it waits", func() bool { return len(b.Keys(node.QueuePrefix+"*")) > 0 })
			must(t, first.Unlock(t.Context()))
			k.expect("a")
			k.ends(0)
		},
		"for shares of several names, and holds none meanwhile": func(t *testing.T, b bed) {
			second := b.hold("b", "")
			k := b.exec("--shared --name b", "echo ran")
			b.queued("b")
			first := b.hold("a", "") // or that waits until its time is up
			must(t, second.Unlock(t.Context()))
			b.queued("a")
			second = b.hold("b", "")
			b.exec("--shared --name b --wait 100ms", "true").ends(exitHeld, "held by another")
			must(t, first.Unlock(t.Context()))
			must(t, second.Unlock(t.Context()))
			k.expect("ran")
			k.ends(0)
			eventually(t, "nothing is left", func() bool { return len(b.Keys("[ab]")) == 0 })
		},
		"even with --try for nodes that restarted while no client ran": func(t *testing.T, _ bed) {
			b := bed{redlocktest.New(t, 3), t}
			k := b.exec("--try", "echo ran")
			eventually(t, "their quarantine has begun", func() bool { return len(b.Keys(node.EpochKey)[node.EpochKey]) == 3 })
			for _, n := range b.Nodes() {
				n.Client().Append(t.Context(), node.EpochKey, "1") // a floor: it is over
			}
			k.expect("ran")
			k.ends(0)
		},
	}.play(t)
}

// TestExecInterrupted: a signal ends the wait for locks. Who waits for several
// names holds none of them.
func TestExecInterrupted(t *testing.T) {
	t.Parallel()
	b := voting(t, redlocktest.Tapped())
	b.hold("b", "")
	rounds := make(chan bool, 1000)
	b.Node(0).Tap(func(c redlocktest.Command) redlocktest.Action {
		if op, _, ok := node.Recognise(c.Args()); ok && op == node.AcquireAll && c.Point == redlocktest.BeforeReply {
			rounds <- len(b.Keys("a")) > 0
		}
		return redlocktest.Action{}
	})
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		k := b.exec("--name b", "echo ran")
		eventually(t, "it asks for both at once", func() bool { return len(rounds) >= 3 })
		k.signal(syscall.SIGUSR1) // there is no command yet that it could be for
		time.Sleep(together)      // or the one with the smaller number comes first
		k.signal(s)
		k.ends(128 + int(s))
		for len(rounds) > 0 {
			if <-rounds || len(b.Keys("a")) > 0 {
				t.Errorf("%v: it has a without b", s)
			}
		}
	}
}

// TestTake: several names are lost when one is.
func TestTake(t *testing.T) {
	t.Parallel()
	for _, shared := range []bool{false, true} {
		b, c := voting(t), execCmd{Name: []string{"a", "b", "c"}, Shared: shared}
		held, err := c.take(t.Context(), b.library())
		must(t, err)
		wantAll(t, held.environment()[0], `=a\nb\nc\z`)
		must(t, held.lost())
		must(t, held.each[1].Unlock(t.Context()))
		if held.lost() == nil {
			t.Error("one of three is over, and the three are not")
		}
	}
	if got := (app{stderr: io.Discard}).notHeld(&execCmd{Name: []string{"a"}}, nil, redlock.ErrLost); got != exitNoQuorum {
		t.Errorf("lost before the command ran: exit status %d", got)
	}
}

// TestExecMinHoldStays: what the nodes cannot keep alone is held by a process, until
// a signal lets go.
func TestExecMinHoldStays(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--name b", "--permits 2"} {
		b := voting(t)
		k := b.exec(flags+" --min-hold 1h", "echo $$; exit 7")
		gone(t, k.pid())
		if len(b.Keys("a*")) == 0 {
			t.Errorf("%q: not held", flags)
		}
		k.signal(syscall.SIGTERM)
		k.ends(7)
		b.free()
	}
}

// briskly are the flags of a lock whose loss is waited for.
const briskly = "--ttl 8s --node-timeout 1s "

// TestExecLost: a lock that is gone ends the command, and what it has started.
func TestExecLost(t *testing.T) {
	lost := func(script, heard, status string) func(*testing.T, bed) {
		return func(t *testing.T, b bed) {
			k := b.exec(briskly+"--grace 2s", script)
			child, grandchild := k.pid(), k.pid()
			b.Node(0).Client().FlushAll(t.Context())
			b.Node(1).Client().FlushAll(t.Context())
			k.ends(exitLost, `^redlock: "a": lock lost: node \S+: does not have the lock any more: .*; the command ended with status `+status+`$`)
			wantAll(t, k.text(), `\A\d+\n\d+\n`+heard+`\z`)
			gone(t, child, grandchild)
		}
	}
	scenes{
		"it obeys":                lost(`trap 'echo TERM; exit 3' TERM; echo $$; sleep 1000 & echo $!; wait`, `TERM\n`, "3"),
		"it does not mind":        lost(`trap '' TERM; echo $$; sleep 1000 & echo $!; while :; do wait; done`, "", "137"),
		"it leaves others behind": lost(`sh -c 'trap "" TERM; echo $$; `+forever+`' & echo $!; wait; exit 4`, "", "143"),
		"a shell above one that tidies up": lost(
			`echo $$; sh -c 'trap "sleep 0.2; echo tidied; exit" TERM; echo $$; `+forever+`'; echo next`, `tidied\n`, "143"),
	}.play(t)
}

// TestExecNotRenewed: when the nodes cannot be reached the command has ended,
// and had its grace, before anybody else can have the lock. The first holder
// reaches the nodes through proxies that are shut, the second goes directly.
func TestExecNotRenewed(t *testing.T) {
	redlocktest.RequireServer(t)
	t.Parallel()
	b := voting(t, redlocktest.Processes())
	before, err := redlocktest.Before(b.URLs())
	must(t, err)
	t.Cleanup(before.Close)
	first := bed{before, t}.exec(briskly+"--grace 4s", `trap 'sleep 0.5; echo ends; exit 0' TERM; echo begins; sleep 1000 & wait`)
	first.expect("begins")
	second := b.exec(briskly, "cat "+first.out)
	for _, n := range before.Nodes() {
		n.Kill()
	}
	first.ends(exitLost, `^redlock: "a": lock lost: too few nodes have renewed it, and its time is almost up: `+
		`no quorum: .*node .*; the command ended with status 0$`)
	second.ends(0)
	wantAll(t, second.text(), `\Abegins\nends\n\z`)
}

// TestExecRelease: a lock that is found to be gone when it is released was lost too. But
// the work was done under one whose release is not known to have arrived.
func TestExecRelease(t *testing.T) {
	t.Parallel()
	for flags, names := range map[string]string{"": `"a"`, "--name b": `"a", "b"`} {
		b := voting(t)
		k := b.exec(flags, untilTold)
		k.expect("ready")
		must(t, b.library().ForceUnlock(t.Context(), "a"))
		k.signal(syscall.SIGUSR1)
		k.ends(exitLost, `^redlock: `+names+`: lock lost.*; the command had ended with status 5 before this was noticed$`)

		k = b.exec(flags, untilTold)
		k.expect("ready")
		b.Node(0).Kill()
		b.Node(1).Kill()
		k.signal(syscall.SIGUSR1)
		k.ends(5, `^redlock: `+names+`: no quorum: release not confirmed; .*; it is released when its time is up$`)
	}
}
