package model

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// TestModelOfWaiting is like TestModel, with requests that keep the queues busy. The waiters of
// each semaphore disagree about its size.
func TestModelOfWaiting(t *testing.T) {
	for seed, sizes := range [][]int{{0}, {0}, {0}, {3, 3, 2}, {3, 3, 2}, {40}, {100, 130}, {700, 700, 450}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { askAboutWaiting(t, uint64(seed), sizes) })
		})
	}
}

func askAboutWaiting(t *testing.T, seed uint64, sizes []int) {
	rules := node.Rules{Guard: seed%2 == 0, Fencing: seed != 1, MaxTTL: 4995 * time.Millisecond, MinQuarantine: 995 * time.Millisecond, N: 1}
	tw, real := newTwins(t, rules, make(map[node.Op]int))
	sub := tw.listen()
	defer func() { _ = sub.Close() }()
	bootstrap(real)
	g := waitingRequests{Rand: rand.New(rand.NewPCG(seed, 1)), sizes: sizes, model: tw.model}
	requests := 700
	if sizes[0] >= protocol.MaxSlotsReadDirectly {
		requests = 250 // Each takes longer.
	}
	for i := range requests {
		if i == requests*4/5 { // With the guard, a quarantine follows.
			tw.flush()
		}
		if sizes[0] > 3 && g.IntN(12) == 0 {
			g.fill(tw)
		}
		var req node.Request
		tw.both(func() { req = g.next() })
		real.Send(req, func(node.Reply) {})
		time.Sleep(time.Duration(1+g.IntN(3)) * step)
		tw.hear(sub)
	}
	if tw.model.Seen.Passed == 0 {
		t.Error("nothing was handed over")
	}
}

// waitingRequests makes random requests about one name, or one semaphore.
type waitingRequests struct {
	*rand.Rand
	sizes []int // of the semaphore; {0} for the name
	model *Server
}

func pick[T any](g waitingRequests, choices ...T) T { return choices[g.IntN(len(choices))] }

// fill lets clients of another kind take or release a range of slots.
func (g waitingRequests) fill(tw *twins) {
	size := g.sizes[0]
	from, to := g.IntN(2)*g.IntN(size), size-g.IntN(2)*g.IntN(size)
	ttl := pick(g, 0, 295, 1995, 1995) * int(time.Millisecond)
	tw.both(func() {
		pipe := tw.server.Client().Pipeline()
		for slot := from; slot < to; slot++ {
			key := keyspace.Slot(permits, slot)
			if ttl == 0 {
				pipe.Del(tw.t.Context(), key)
				tw.model.Del(key)
			} else {
				pipe.Set(tw.t.Context(), key, "other", time.Duration(ttl))
				tw.model.Put(key, "other", time.Duration(ttl))
			}
		}
		if _, err := pipe.Exec(tw.t.Context()); err != nil {
			tw.t.Error(err)
		}
	})
}

// value returns one of few values of a Locker. It is as long as real ones, so that it has a Stem.
func (g waitingRequests) value(locker string, mayRead bool) string {
	kind := "v"
	if mayRead && g.IntN(3) == 0 {
		kind = protocol.ReaderMark
	}
	start := fmt.Sprint(locker, kind, g.IntN(3))
	return start + strings.Repeat("-", protocol.StemLength+protocol.SuffixLength-len(start))
}

// place returns that of a waiter, which may be a set or have a text that looks like marks.
func (g waitingRequests) place(locker string, slots int) node.QueueEntry {
	value := g.value(locker, slots == 0) + pick(g, "", "", "", ":a#1*2|b")
	if slots > 0 && g.IntN(8) > 0 {
		value = protocol.WithSlotCount(value, slots)
		if g.IntN(3) == 0 {
			value = protocol.WithFairMark(value)
		}
	}
	if g.IntN(5) == 0 {
		value = protocol.WithSetSize(value, 2)
	}
	waited := pick(g, -30, 0, 20, 50, 500, 1970, 3000) * int(time.Millisecond)
	return node.QueueEntry{
		Waiter: protocol.WaiterName(value, pick[time.Duration](g, 295, 295, 295, 5995)*time.Millisecond),
		Ticket: uint64(time.Now().Add(-time.Duration(waited)).UnixMicro()),
		Live:   pick[time.Duration](g, 0, 90, 300, 595) * time.Millisecond,
	}
}

// known returns a place that is in the queue, or else the other one.
func (g waitingRequests) known(req *node.Request, other node.QueueEntry) node.QueueEntry {
	if places := g.model.queueWithLapsed(queueKey(req.Key, req.Slots)).entries; len(places) > 0 && g.IntN(2) == 0 {
		other.Waiter = pick(g, places...).waiter
	}
	return other
}

func (g waitingRequests) next() node.Request {
	locker, slots := pick(g, lockers...), pick(g, g.sizes...)
	subject, key := "k", "k"
	if slots > 0 {
		subject, key = permits, keyspace.Slot(permits, pick(g, 0, 1, slots-1, g.IntN(slots)))
	}
	req := node.Request{
		Key: key, Value: g.value(locker, slots == 0), TTL: 295 * time.Millisecond,
		Token:    uint64(time.Now().UnixMicro() + pick[int64](g, 0, 0, -1e6, -70e6, 70e6)),
		Standing: pick(g, "", node.Newcomer, node.Trying, node.Trying, node.InTurn),
	}
	holder, _ := g.model.Get(key)
	if holder == "" || holder == protocol.ReadersMarker || g.IntN(8) == 0 {
		holder = req.Value
	}
	switch g.IntN(16) {
	case 0, 1, 2:
		req.Op = node.Acquire
	case 3:
		req.Op, req.All = node.AcquireAll, []node.Entry{{Key: "other", Value: lockers[0]}, {Key: key, Value: g.value(locker, false)}}
	case 4, 5:
		req.Op, req.Value = node.Release, holder
	case 6, 7, 8:
		req.Op, req.Value, req.Slots, req.Suffix = node.Pass, holder, slots, pick(g, "", "suffix00", "suffix01")
		req.Next = pick(g, "", g.known(&req, g.place(locker, slots)).Waiter)
	case 9, 10: // These come from a waiter without an agent.
		req.Key, req.Slots = subject, slots
		p := g.known(&req, g.place(locker, slots))
		req.Value, req.TTL, _ = protocol.ParseWaiterName(p.Waiter)
		req.Token, req.Live = pick(g, p.Ticket, p.Ticket, 0), max(p.Live, step)
		req.Op = pick(g, node.Enter, node.Enter, node.Leave)
		if slots > 0 {
			req.Op = pick(g, node.Slots, node.Slots, node.LeaveSlots)
		}
	default:
		req = node.Request{Op: node.Poll, Key: subject, Value: locker, Slots: slots, Wake: g.IntN(2) == 0, FirstSlot: pick(g, 0, 0, 0, slots/2)}
		if req.Wake {
			req.Announce = pick(g, "", "", node.Idle, node.LongIdle)
		}
		for range pick(g, 0, 1, 1, 2, 3, 20) {
			entry := g.place(locker, slots)
			if protocol.SetSize(entry.Value()) > 0 && g.IntN(3) == 0 {
				entry.Ticket += protocol.WatcherTicketOffset
			}
			req.QueueEntries = append(req.QueueEntries, entry)
		}
	}
	return req
}
