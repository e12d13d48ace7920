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

// The order of requests, and releases. See also testdata/order.txt and releases.txt.

// More requests than one pipeline takes are answered in the order in which they came.
func TestManyBatchesInOrder(t *testing.T) {
	t.Parallel()
	s := process(t)
	for i := range 3*maxBatchSize + 1 {
		s.do(fmt.Sprint("+ acquire k v", i, " -> granted"))
		s.do(fmt.Sprint("+ inspect k -> granted holder=v", i))
		s.do("+ force k -> granted")
	}
	s.do("inspect k -> refused")
}

// users has eight goroutines take and release a key, again and again, until a release ends
// with the node. Half of them release without waiting for the vote.
func (s *subject) users(rounds int, key func(user int) string, check func(acquired, released protocol.Reply)) (wait func()) {
	var users sync.WaitGroup
	for u := range 8 {
		users.Go(func() {
			for range rounds {
				req := protocol.Request{Op: protocol.OpAcquire, Key: key(u), Value: newValue(), TTL: time.Minute}
				acquired, released := make(chan protocol.Reply, 1), make(chan protocol.Reply, 1)
				s.Send(req, func(r protocol.Reply) { acquired <- r })
				if u%2 == 0 {
					acquired <- <-acquired
				}
				req.Op = protocol.OpRelease
				s.Send(req, func(r protocol.Reply) { released <- r })
				last := <-released
				if check(<-acquired, last); errors.Is(last.Err, nodeerror.ErrClosed) {
					return
				}
			}
		})
	}
	return users.Wait
}

// An acquire that is released at once leaves no key, whether it was granted, refused or withdrawn.
func TestReleaseFollowsItsAcquire(t *testing.T) {
	t.Parallel()
	s := process(t)
	s.users(150, func(u int) string { return fmt.Sprint("k", u%3) }, func(acquired, released protocol.Reply) {
		withdrawn := acquired.Err == nodeerror.ErrWithdrawn && !acquired.Sent
		if released.Vote == quorum.Unknown || acquired.Vote == quorum.Unknown && !withdrawn {
			t.Errorf("%+v, %+v", acquired, released)
		}
	})()
	s.do("DBSIZE -> 0")
	s.do("state -> up")
}

func TestScriptFlushUnderLoad(t *testing.T) {
	t.Parallel()
	s := process(t)
	s.users(50, func(u int) string { return fmt.Sprint("k", u) }, func(acquired, released protocol.Reply) {
		if released.Vote != quorum.Granted || acquired.Vote != quorum.Granted && acquired.Err != nodeerror.ErrWithdrawn {
			t.Errorf("%+v, %+v", acquired, released)
		}
		if err := s.server.Client().ScriptFlush(t.Context()).Err(); err != nil {
			t.Error(err)
		}
	})()
	s.do("DBSIZE -> 0")
	s.do("state -> up")
}

// Whichever scripts the server knows, a batch has the same effect as its requests one after the other.
func TestBatchWithHalfTheScripts(t *testing.T) {
	t.Parallel()
	const lookup = "inspect elsewhere -> refused"
	s := process(t)
	for _, batch := range [][]string{ // k holds x before
		{"release k x", "acquire k a", "acquire k b -> refused holder=a", "GET k -> a"},
		{"release k x", "acquire k a", "release k a", "GET k -> nil"},
		{"release k x", "acquire k a", "release k a", "acquire k b", "release k b", "acquire k c", "release k c", "GET k -> nil"},
		{"force k", "acquire k a", "extend k a", "GET k -> a"},
		{lookup, "force k", "GET k -> nil"},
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
				for _, known := range subsets {
					subsets = append(subsets, known+" "+op)
				}
			}
		}
		for _, known := range subsets {
			s := s.another("")
			s.at = fmt.Sprintf("%q, with%s: ", batch, known)
			s.do("SCRIPT FLUSH")
			s.do("load" + known)
			s.do("SET k x PX 30000")
			for _, line := range requests {
				if !strings.Contains(line, "->") {
					line += " -> granted"
				}
				s.do("+ " + line)
			}
			s.sendBatch()
			s.await()
			s.do(result)
		}
	}
}

// However long the queue, each request has one answer, and no key outlives its release.
func TestCrowdUnderFaults(t *testing.T) {
	t.Parallel()
	faults := []string{"pause", "continue", "continue", "continue", "continue", "reset", "delay 3ms", "delay 23ms"}
	for seed := range uint64(2) {
		simulated(t, func(s *subject) {
			s, rnd := s.another("peer"), rand.New(rand.NewPCG(seed, 1))
			put := func(op, value string) {
				s.try(fmt.Sprintf("& %s %s %[2]s ttl=1h %s", op, value, []string{"", "decided"}[rnd.IntN(2)]))
			}
			var held []string
			s.do("delay 10ms")
			for range 40 {
				if i := rnd.IntN(2 * len(faults)); i < len(faults) {
					s.do(faults[i])
				}
				for range rnd.IntN(2) * rnd.IntN(400) {
					switch k, i := rnd.IntN(10), rnd.IntN(max(1, len(held))); {
					case k < 3 || len(held) == 0:
						held = append(held, newValue())
						put("acquire", held[len(held)-1])
					case k < 7:
						put([]string{"extend repair", "extend"}[min(k-3, 1)], held[i])
					default:
						put("release", held[i])
						held = slices.Delete(held, i, i+1)
					}
				}
				s.do(fmt.Sprint("sleep ", rnd.IntN(70), "ms"))
			}
			for _, value := range held {
				put("release", value)
			}
			s.do("continue")
			s.do("delay 0")
			s.do("sleep 5s")
			s.do("await -> after=0")
			s.do("KEYS value* -> none")
		})
	}
}
