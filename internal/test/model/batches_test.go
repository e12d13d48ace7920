package model

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// TestModelOfBatches compares the model with the real Lua scripts on commands that have several Resumes, Expires or
// listings of placeholders. The requests of TestModel rarely share such a command.
func TestModelOfBatches(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) { compareRandomBatches(t, seed) })
	}
}

func compareRandomBatches(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 2))
	rules := protocol.Rules{Guard: seed != 1, Fencing: seed != 2, MaxTTL: 995 * time.Millisecond, MinQuarantine: 995 * time.Millisecond, N: 1}
	comp, sender := newComparer(t, rules, make(map[protocol.Op]int))
	sub := comp.subscribe()
	defer func() { _ = sub.Close() }()
	bootstrap(sender)
	ops := []protocol.Op{protocol.OpAcquire, protocol.OpResume, protocol.OpExpire, protocol.OpExtend}
	for range 80 {
		op := ops[r.IntN(len(ops))]
		ttl := randomBatchTTL(r)
		// The mutex delays the first pipeline, so the remaining requests are queued together.
		comp.betweenRequests(func() {
			for i := range 6 {
				key := fmt.Sprint("k", i)
				holder, _ := comp.model.Get(key)
				sender.Send(randomRequestOfBatch(r, op, key, holder, ttl), func(protocol.Reply) {})
			}
		})
		time.Sleep(time.Duration(1+r.IntN(10)) * tick)
		for i := range 6 {
			sender.Send(protocol.Inspect{Key: fmt.Sprint("k", i), ListsAll: true}.Request(), func(protocol.Reply) {})
		}
		sender.Send(protocol.ReadLongLocks{Placeholders: true}.Request(), func(protocol.Reply) {})
		comp.requireSameMessages(sub)
	}
	for _, op := range ops {
		require.Equal(t, op.String()+" was batched", comp.largestBatch[op] > 1, true)
	}
}

func randomBatchTTL(r *rand.Rand) time.Duration {
	return []time.Duration{295, 995, 1995}[r.IntN(3)] * time.Millisecond
}

// randomRequestOfBatch returns a request that usually names the holder of the key. Acquires and Resumes use sharedTTL.
func randomRequestOfBatch(r *rand.Rand, op protocol.Op, key, holder string, sharedTTL time.Duration) protocol.Request {
	if holder == "" || holder == protocol.ReadersMarker || r.IntN(5) == 0 {
		holder = randomValue(r)
	}
	token := uint64(time.Now().UnixMicro())
	switch op {
	case protocol.OpResume:
		value := randomValueOfSameKind(holder, r)
		if r.IntN(3) == 0 {
			value = randomValueOfSameKind(lockerIDs[0]+protocol.ReaderMark, r) // This may be a Downgrade.
		}
		return protocol.Resume{Key: key, Value: value, OldValue: holder, TTL: sharedTTL, ProposedToken: token}.Request()
	case protocol.OpExpire:
		return protocol.Expire{Key: key, Value: holder, Placeholder: holder + ":ended", PlaceholderTTL: randomBatchTTL(r)}.Request()
	case protocol.OpExtend:
		return protocol.Extend{Key: key, Value: holder, TTL: randomBatchTTL(r), Placeholder: true}.Request()
	}
	return protocol.Acquire{Key: key, Value: randomValue(r), TTL: sharedTTL, ProposedToken: token}.Request()
}
