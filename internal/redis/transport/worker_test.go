package transport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// These tests cover the ordering of requests and releases. See also testdata/order.txt and testdata/releases.txt.

// Requests that span several batches are executed in the order in which they were queued.
func TestManyBatchesInOrder(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	for i := range 3*maxBatchSize + 1 {
		f.run(fmt.Sprint("+ acquire k v", i, " -> granted"))
		f.run(fmt.Sprint("+ inspect k -> granted holder=v", i))
		f.run(fmt.Sprint("+ force k v", i, " -> granted"))
	}
	f.run("inspect k -> refused")
}

// startLockCycles starts eight goroutines that each acquire and release a key for the given number of rounds, or until
// the node is closed. Half of them release without waiting for the reply to the acquire.
func (f *nodeFixture) startLockCycles(rounds int, key func(user int) string, check func(acquired, released protocol.Reply)) (wait func()) {
	var workers sync.WaitGroup
	for u := range 8 {
		workers.Go(func() {
			for range rounds {
				req := protocol.Request{Op: protocol.OpAcquire, Key: key(u), Value: newValue(), TTL: time.Minute}
				acquired, released := make(chan protocol.Reply, 1), make(chan protocol.Reply, 1)
				f.Send(req, func(r protocol.Reply) { acquired <- r })
				if u%2 == 0 {
					acquired <- <-acquired // Wait for the reply, and keep it for check.
				}
				req.Op = protocol.OpRelease
				f.Send(req, func(r protocol.Reply) { released <- r })
				last := <-released
				check(<-acquired, last)
				if errors.Is(last.Err, nodeerror.ErrClosed) {
					return
				}
			}
		})
	}
	return workers.Wait
}

// An acquire that is released immediately leaves no key, whether it was granted, refused or withdrawn.
func TestReleaseFollowsItsAcquire(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	wait := f.startLockCycles(150, func(u int) string { return fmt.Sprint("k", u%3) }, func(acquired, released protocol.Reply) {
		withdrawn := acquired.Err == nodeerror.ErrWithdrawn && !acquired.Sent
		if released.Vote == quorum.Unknown || acquired.Vote == quorum.Unknown && !withdrawn {
			t.Errorf("%+v, %+v", acquired, released)
		}
	})
	wait()
	f.run("DBSIZE -> 0")
	f.run("state -> up")
}

func TestScriptFlushUnderLoad(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	wait := f.startLockCycles(50, func(u int) string { return fmt.Sprint("k", u) }, func(acquired, released protocol.Reply) {
		if released.Vote != quorum.Granted || acquired.Vote != quorum.Granted && acquired.Err != nodeerror.ErrWithdrawn {
			t.Errorf("%+v, %+v", acquired, released)
		}
		if err := f.server.Client().ScriptFlush(t.Context()).Err(); err != nil {
			t.Error(err)
		}
	})
	wait()
	f.run("DBSIZE -> 0")
	f.run("state -> up")
}

// For every subset of cached scripts, a batch has the same effect as its requests sent one by one.
func TestBatchWithPartlyCachedScripts(t *testing.T) {
	t.Parallel()
	const lookup = "inspect elsewhere -> refused"
	f := newRealFixture(t)
	// The key k initially holds x. Requests without an arrow must be granted. The last item checks the final value.
	for _, batch := range [][]string{
		{"release k x", "acquire k a", "acquire k b -> refused holder=a", "GET k -> a"},
		{"release k x", "acquire k a", "release k a", "GET k -> nil"},
		{"release k x", "acquire k a", "release k a", "acquire k b", "release k b", "acquire k c", "release k c", "GET k -> nil"},
		{"force k x", "acquire k a", "extend k a", "GET k -> a"},
		{lookup, "force k x", "GET k -> nil"},
		{lookup, "release k x", "GET k -> nil"},
		{lookup, "resume k a old=x", "extend k x -> refused holder=a", "extend k a", "GET k -> a"},
		{lookup, "resume k a old=x", "release k a old=x", "GET k -> x"},
		{"resume k a old=x", "release k x -> refused", "release k a", "GET k -> nil"},
		{lookup, "extend k a -> refused holder=x", "release k a -> refused", "extend k x", "GET k -> x"},
	} {
		requests, result := batch[:len(batch)-1], batch[len(batch)-1]
		subsets := []string{""}
		for _, op := range opNames {
			if slices.ContainsFunc(requests, func(line string) bool { return strings.HasPrefix(line, op+" ") }) {
				for _, cached := range subsets {
					subsets = append(subsets, cached+" "+op)
				}
			}
		}
		for _, cached := range subsets {
			f := f.newNode("")
			f.failurePrefix = fmt.Sprintf("%q, with%s: ", batch, cached)
			f.run("SCRIPT FLUSH")
			f.run("load" + cached)
			f.run("SET k x PX 30000")
			for _, line := range requests {
				if !strings.Contains(line, "->") {
					line += " -> granted"
				}
				f.run("+ " + line)
			}
			f.sendBatch()
			f.waitForReplies()
			f.run(result)
		}
	}
}

// However long the queue grows under random faults, each request gets exactly one reply, and no key outlives its
// release.
func TestLongQueueUnderFaults(t *testing.T) {
	t.Parallel()
	faults := []string{"pause", "continue", "continue", "continue", "continue", "reset", "delay 3ms", "delay 23ms"}
	for seed := range uint64(2) {
		runSimulated(t, func(f *nodeFixture) {
			f = f.newNode("peer")
			rnd := rand.New(rand.NewPCG(seed, 1))
			send := func(op, value string) {
				f.runUnchecked(fmt.Sprintf("& %s %s %[2]s ttl=1h %s", op, value, []string{"", "decided"}[rnd.IntN(2)]))
			}
			var held []string
			f.run("delay 10ms")
			for range 40 {
				if i := rnd.IntN(2 * len(faults)); i < len(faults) {
					f.run(faults[i])
				}
				for range rnd.IntN(2) * rnd.IntN(400) {
					switch k, i := rnd.IntN(10), rnd.IntN(max(1, len(held))); {
					case k < 3 || len(held) == 0:
						held = append(held, newValue())
						send("acquire", held[len(held)-1])
					case k < 7:
						send([]string{"extend repair", "extend"}[min(k-3, 1)], held[i])
					default:
						send("release", held[i])
						held = slices.Delete(held, i, i+1)
					}
				}
				f.run(fmt.Sprint("sleep ", rnd.IntN(70), "ms"))
			}
			for _, value := range held {
				send("release", value)
			}
			f.run("continue")
			f.run("delay 0")
			f.run("sleep 5s")
			f.run("await -> after=0")
			f.run("KEYS value* -> none")
		})
	}
}
