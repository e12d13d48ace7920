package model

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// randomRequest returns a request for one of two locks or for a semaphore. It uses few distinct keys and values, so
// that requests often interact.
func randomRequest(r *rand.Rand, guard bool) protocol.Request {
	now := uint64(time.Now().UnixMicro())
	req := protocol.Request{
		Key: fmt.Sprint("k", r.IntN(2)), Value: randomValue(r),
		TTL:   []time.Duration{95, 1995, 4995, 5995}[r.IntN(8)/2] * time.Millisecond,
		Token: now + uint64(r.IntN(4)-2)*70_000_000,
	}
	if r.IntN(2) == 0 {
		req.Key = keyspace.Slot(semaphoreFamily, r.IntN(3))
		switch r.IntN(10) {
		case 0:
			return protocol.Slots{Family: semaphoreFamily, SlotCount: 3}.Request()
		case 1, 2, 3, 4:
			req.Key = semaphoreFamily
			req.Slots = 3
			return randomPoll(r, &req)
		}
	}
	switch ttl := req.TTL; r.IntN(30) {
	case 0, 1, 2, 3:
		req.Op = protocol.OpAcquire
	case 4, 5, 6:
		req.Op = protocol.OpExtend
		req.Repair = r.IntN(2) == 0 && guard
		req.Check = req.Token > now
		if req.Token < now-100_000_000 {
			second := protocol.Extend{Key: "k2", Value: randomValue(r), TTL: []time.Duration{ttl, 2995 * time.Millisecond}[ttl.Milliseconds()/1000%2], Token: now}.Request()
			req = protocol.ExtendMany{Extends: []*protocol.Request{&req, &second}, Repair: req.Repair}.Request()
		}
	case 7, 8:
		req.Op = protocol.OpRelease
		if r.IntN(4) == 0 {
			req.OldValue = randomValueOfSameKind(req.Value, r)
		} else if req.Token < now {
			req.Op = protocol.OpExpire
			req.Next = req.Value + ":ended"
			req.Live = ttl
		}
	case 9:
		req.Op = protocol.OpResume
		req.OldValue = randomValue(r)
		if !protocol.IsReader(req.Value) {
			req.OldValue = randomValueOfSameKind(req.Value, r)
		}
	case 10:
		req.Op = protocol.OpFence
	case 11:
		req = protocol.Inspect{Key: req.Key, ListsAll: req.TTL > time.Second}.Request()
	case 12:
		if req.TTL > time.Second {
			req = protocol.Force{Key: req.Key, Values: []string{req.Value}}.Request()
		} else {
			req = forceCommonValues(req.Key)
		}
	case 13:
		req = protocol.Request{Op: protocol.OpMark}
	case 14:
		catchUp := protocol.CatchUp{
			Floor:            req.Token,
			SurveyedAt:       now - uint64(r.IntN(2))*5_000_000,
			ClientUnixMillis: uint64(time.Now().UnixMilli()),
			LongLockTTL:      time.Duration(r.IntN(3)) * 4995 * time.Millisecond,
			LongLockStep:     []protocol.LongLockStep{protocol.LongLocksDone, protocol.ProbeBeforeCopy, protocol.WaitOutLongLocks}[r.IntN(5)%3],
		}
		if r.IntN(2) == 0 {
			catchUp.MaxTTL = ttl
			catchUp.MinQuarantine = time.Duration(r.IntN(6)) * 995 * time.Millisecond
			catchUp.Grace = time.Duration(r.IntN(2)) * 495 * time.Millisecond
			catchUp.SurveyedMaxTTL = time.Duration(r.IntN(2)) * 4995 * time.Millisecond
		}
		req = catchUp.Request()
	case 15:
		req = protocol.Survey{Pattern: "k*"}.Request()
		if r.IntN(3) == 0 {
			req = protocol.Request{Op: protocol.OpSetMaxTTL, TTL: max(ttl, 1995*time.Millisecond)}
		}
	case 16, 17, 18, 19:
		req = randomPoll(r, &req)
	case 20:
		req = protocol.CheckHolder{Key: req.Key, Value: req.Value}.Request()
	case 21, 22:
		req.Op = protocol.OpAcquireAll
		req.All = []protocol.Entry{{Key: "k0", Value: randomWriterValue(r)}, {Key: keyspace.Slot(semaphoreFamily, r.IntN(3)), Value: randomWriterValue(r)}}
	case 26:
		req = protocol.ReadLongLocks{}.Request()
	case 27, 28, 29:
		lock := protocol.LongLock{Entry: protocol.Entry{Key: req.Key, Value: req.Value}, Left: time.Duration(r.IntN(3)) * ttl}
		req = protocol.CopyLongLocks{
			Copier:     lockerIDs[r.IntN(6)/5],
			Turn:       time.Duration(r.IntN(4)) * 95 * time.Millisecond,
			SurveyedAt: now - uint64(r.IntN(4)/3)*5_000_000,
			Locks:      []protocol.LongLock{lock},
		}.Request()
	default:
		req.Op = protocol.OpHandoff
		req.Value = randomWriterValue(r)
		req.Next = protocol.WaiterName(randomWriterValue(r), req.TTL)
	}
	return req
}

// randomPoll returns a Poll that adds a waiter to a queue or, less often, removes it. The fields of waiter describe both.
func randomPoll(r *rand.Rand, waiter *protocol.Request) protocol.Request {
	entry := protocol.QueueEntry{
		Waiter: protocol.WaiterName(waiter.Value, waiter.TTL),
		Ticket: waiter.Token,
		Live:   time.Duration(r.IntN(5)) * 95 * time.Millisecond,
	}
	return protocol.Request{
		Op: protocol.OpPoll, Key: waiter.Key, Slots: waiter.Slots, Value: waiter.Value[:protocol.LockerIDLength],
		Wake: entry.Live == 0, QueueEntries: []protocol.QueueEntry{entry},
	}
}

// randomValue returns a reader's or a writer's value with equal probability.
func randomValue(r *rand.Rand) string {
	return lockerIDs[r.IntN(6)/5] + []string{"v", protocol.ReaderMark}[r.IntN(2)] + fmt.Sprint(r.IntN(3))
}

// forceCommonValues returns a Force that names every value of randomValue and resumeTwice, so it usually frees the key.
func forceCommonValues(key string) protocol.Request {
	force := protocol.Force{Key: key}
	for _, id := range lockerIDs {
		for _, suffix := range []string{"0", "1", "2", "old", "first", "second", "third"} {
			force.Values = append(force.Values, id+"v"+suffix, id+protocol.ReaderMark+suffix)
		}
	}
	return force.Request()
}

// randomValueOfSameKind returns a value that differs from other, and is a reader's value exactly if other is.
func randomValueOfSameKind(other string, r *rand.Rand) string {
	for {
		if v := randomValue(r); v != other && protocol.IsReader(v) == protocol.IsReader(other) {
			return v
		}
	}
}

// randomWriterValue returns a value for the operations that do not support readers.
func randomWriterValue(r *rand.Rand) string {
	return fmt.Sprint(lockerIDs[r.IntN(6)/5], "v", r.IntN(3))
}
