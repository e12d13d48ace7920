package transport

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/quorum"
)

var windowSeeds = flag.Uint64("window-seeds", 8, "the number of seeds for TestWindowUnderFaults")

// windowStress sends random requests to a node. Each lock uses its value as its key.
type windowStress struct {
	*nodeFixture
	random *rand.Rand
	slow   *slowHook
	// minDelay and maxDelay bound the network delay that a fault sets.
	minDelay, maxDelay time.Duration
	// losesReplies enables connection resets and server pauses. Without them, every acquire that is sent must be
	// granted.
	losesReplies bool
	held         []string
	requests     int

	// repliesMu guards the fields below.
	repliesMu sync.Mutex
	// replyCounts has the number of replies to each request.
	replyCounts map[int]int
	// newestVoted has, for each value, the number of the newest acquire or release that the server has voted on.
	newestVoted map[string]int
	granted     map[string]bool
}

// Random requests arrive a few at a time under random faults, so that several batches are usually in flight. Each
// request must get exactly one reply, a release must be answered after its acquire, held locks must keep their keys,
// and no key may remain at the end.
func TestWindowUnderFaults(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	for seed := range *windowSeeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			settings := []string{"timeout=300ms", "timeout=100ms", "timeout=300ms stall=1s", "timeout=100ms stall=1s"}[seed%4]
			runSimulated(t, func(f *nodeFixture) {
				w := newWindowStress(seed, 15*time.Millisecond, 25*time.Millisecond)
				w.nodeFixture = f.newNodeWith40msRoundTrip(settings, w.slow)
				w.runWorkload()
			})
			// These delays give round trips on both sides of driver.DirectWait.
			runSimulated(t, func(f *nodeFixture) {
				w := newWindowStress(seed, 0, 4*time.Millisecond)
				w.nodeFixture = f.newDirectSendNode(settings, "1ms" /* one-way delay */)
				w.runWorkload()
			})
		})
	}
}

func newWindowStress(seed uint64, minDelay, maxDelay time.Duration) *windowStress {
	return &windowStress{
		random:       rand.New(rand.NewPCG(seed, 1)),
		slow:         new(slowHook),
		minDelay:     minDelay,
		maxDelay:     maxDelay,
		losesReplies: seed%2 == 1,
		replyCounts:  make(map[int]int),
		newestVoted:  make(map[string]int),
		granted:      make(map[string]bool),
	}
}

func (w *windowStress) runWorkload() {
	for range 150 {
		w.injectFault()
		for range 1 + w.random.IntN(2) {
			w.sendRandomRequest()
		}
		time.Sleep(w.randomDuration(12 * time.Millisecond))
	}
	w.server.Resume()
	time.Sleep(5 * time.Second)
	w.requireHeldKeysExist()
	for _, value := range w.held {
		w.send(protocol.OpRelease, value)
	}
	time.Sleep(5 * time.Second)
	w.run("KEYS value* -> none")

	w.repliesMu.Lock()
	defer w.repliesMu.Unlock()
	for number := range w.requests {
		require.Equal(w.t, fmt.Sprint("replies to request ", number), w.replyCounts[number], 1)
	}
}

func (w *windowStress) randomDuration(limit time.Duration) time.Duration {
	return time.Duration(w.random.Int64N(int64(limit)))
}

func (w *windowStress) injectFault() {
	switch fault := w.random.IntN(50); {
	case fault < 2:
		w.run("SCRIPT FLUSH")
		w.run("load " + []string{"acquire", "release", "extend"}[w.random.IntN(3)])
	case fault < 4:
		w.slow.before.Store(int64(w.randomDuration(30 * time.Millisecond)))
	case fault < 6:
		w.slow.after.Store(int64(w.randomDuration(30 * time.Millisecond)))
	case fault < 7:
		w.server.Delay(w.minDelay + w.randomDuration(w.maxDelay-w.minDelay))
	case fault < 8 && w.losesReplies:
		w.server.ResetConnections()
	case fault < 9 && w.losesReplies:
		w.server.Pause()
		time.AfterFunc(w.randomDuration(400*time.Millisecond), func() { w.server.Resume() })
	}
}

func (w *windowStress) sendRandomRequest() {
	kind := w.random.IntN(10)
	if kind < 4 || len(w.held) == 0 {
		value := newValue()
		w.held = append(w.held, value)
		w.send(protocol.OpAcquire, value)
		return
	}
	// The newest locks are those whose acquires may still be in flight.
	position := max(0, len(w.held)-1-w.random.IntN(3))
	value := w.held[position]
	switch kind {
	case 4:
		w.send(protocol.OpInspect, value)
	case 5, 6:
		w.send(protocol.OpExtend, value)
	default:
		w.held = slices.Delete(w.held, position, position+1)
		w.send(protocol.OpRelease, value)
	}
}

func (w *windowStress) send(op protocol.Op, value string) {
	req := protocol.Request{Op: op, Key: value, Value: value, TTL: time.Minute}
	req.Repair = op == protocol.OpExtend && w.random.IntN(2) == 0
	if w.random.IntN(4) == 0 {
		req.AllowsDirectSend = true
	}
	number := w.requests
	w.requests++
	w.Send(req, func(reply protocol.Reply) { w.recordReply(number, &req, reply) })
}

func (w *windowStress) recordReply(number int, req *protocol.Request, reply protocol.Reply) {
	w.repliesMu.Lock()
	defer w.repliesMu.Unlock()
	w.replyCounts[number]++
	if !reply.Sent || req.Op != protocol.OpAcquire && req.Op != protocol.OpRelease {
		return
	}
	if reply.Vote != quorum.Granted && !w.losesReplies {
		w.t.Errorf("%s %s: %v, %v", req.Op, req.Value, reply.Vote, reply.Err)
	}
	if reply.Vote == quorum.Unknown {
		return
	}
	if number < w.newestVoted[req.Value] {
		w.t.Errorf("the acquire of %s is answered after its release", req.Value)
	}
	w.newestVoted[req.Value] = number
	w.granted[req.Value] = req.Op == protocol.OpAcquire && reply.Vote == quorum.Granted
}

func (w *windowStress) requireHeldKeysExist() {
	w.repliesMu.Lock()
	defer w.repliesMu.Unlock()
	for _, value := range w.held {
		if w.granted[value] {
			require.Equal(w.t, "the key of a held lock", w.mustCommand("GET", value), any(value))
		}
	}
}
