package model

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// agentInQueue names the agent of one semaphore.
type agentInQueue struct {
	family string
	agent  agent
}

// handedKeys lists the permits of a large semaphore that were handed to one agent; see handed-off-permits.lua.
type handedKeys struct {
	// newestFirst is never changed in place, because copies of the data share it.
	newestFirst []handedKey
	// expires is the time in ms at which the list expires.
	expires int64
}

type handedKey struct {
	key      string
	atMillis int64
}

func (s *Server) lastHandedKeys(owner agentInQueue) []handedKey {
	handed := s.Data.handed[owner]
	if s.nowMillis() > handed.expires {
		return nil
	}
	return handed.newestFirst[:min(len(handed.newestFirst), protocol.MaxSlotsReadDirectly)]
}

func (s *Server) recordHandedKey(receiver agent, key string, ttl time.Duration) {
	owner := agentInQueue{family: keyspace.Family(key), agent: receiver}
	keys := slices.Clone(s.lastHandedKeys(owner))
	keys = slices.DeleteFunc(keys, func(earlier handedKey) bool { return earlier.key == key })
	keys = append(keys, handedKey{key: key, atMillis: s.nowMillis()})
	slices.SortFunc(keys, func(a, b handedKey) int {
		return cmp.Or(cmp.Compare(b.atMillis, a.atMillis), cmp.Compare(b.key, a.key))
	})
	s.Data.handed[owner] = handedKeys{newestFirst: keys, expires: s.nowMillis() + toMillis(ttl)}
}

// findHandedLock returns the key and its value if the lock was handed off to one of the entries of a Poll.
func (s *Server) findHandedLock(req *protocol.Request) []any {
	e, found := s.lookup(req.Key)
	for _, entry := range req.QueueEntries {
		if found && protocol.Stem(entry.Value()) == protocol.Stem(e.value) {
			return []any{req.Key, protocol.CutValue(e.value)}
		}
	}
	return []any{}
}

// findHandedPermits lists the keys of the polling Locker's permits, each followed by its value.
func (s *Server) findHandedPermits(req *protocol.Request) []any {
	var candidates []string
	if req.Slots <= protocol.MaxSlotsReadDirectly {
		for slot := range req.Slots {
			candidates = append(candidates, keyspace.Slot(req.Key, slot))
		}
	} else {
		owner := agentInQueue{family: req.Key, agent: agent{locker: req.Value, slots: req.Slots}}
		for _, handed := range s.lastHandedKeys(owner) {
			candidates = append(candidates, handed.key)
		}
	}
	handed := []any{}
	for _, key := range candidates {
		if e, found := s.lookup(key); found && lockerOf(e.value) == req.Value {
			handed = append(handed, key, e.value)
		}
	}
	return handed
}
