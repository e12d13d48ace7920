package model

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Data is everything that a master stores.
type Data struct {
	// keys holds the string keys: locks, and the records of Resumes.
	keys map[string]storedKey
	// readers holds, by the key of a lock, the expiry in ms of each reader's value.
	readers map[string]map[string]int64
	// counters holds the token counters by family. Unlike on a real node, names do not share counters.
	counters map[string]uint64
	// queues holds the queues of waiters by their keys.
	queues map[string]*queue
	// vacancies holds the vacancies of large semaphores by family.
	vacancies map[string]*vacancies
	// handed holds the permits of large semaphores that were handed to waiters.
	handed map[agentInQueue]handedKeys
	// longLocks holds the expiry in ms of each listed value.
	longLocks map[protocol.Entry]int64
	// placeholders is like longLocks, for the placeholders of MinHolds.
	placeholders map[protocol.Entry]int64
	// tombstones holds the expiry in ms that each released long lock had. Unlike on a real node, there is no limit.
	tombstones map[tombstone]int64
	// notes is like ttls, for the TTLs of long locks.
	notes map[int64]int64
	// copier identifies the catch-up that may currently copy long locks to this node.
	copier storedKey
	// placeholderCopier is like copier, for placeholders.
	placeholderCopier storedKey
	// ttls maps each unlisted TTL that may exceed MaxTTL to the time until which it may be in use, both in ms.
	ttls           map[int64]int64
	epoch          epoch
	identityRecord identityRecord
	watch          watchRecord
	// quarantineStart is when the quarantine began, in ms by a client's clock.
	quarantineStart int64
}

// storedKey is a string key with its expiry.
type storedKey struct {
	value string
	// expires is the key's expiry in ms on the server's clock, or 0 if it never expires.
	expires int64
}

// NewData returns the data of an empty server.
func NewData() Data {
	return Data{
		keys:      make(map[string]storedKey),
		readers:   make(map[string]map[string]int64),
		counters:  make(map[string]uint64),
		queues:    make(map[string]*queue),
		vacancies: make(map[string]*vacancies),
		handed:    make(map[agentInQueue]handedKeys),
		ttls:      make(map[int64]int64),
		notes:     make(map[int64]int64),
		longLocks: make(map[protocol.Entry]int64),

		placeholders: make(map[protocol.Entry]int64),
		tombstones:   make(map[tombstone]int64),
	}
}

// LongLockValues returns the values that are listed as long locks, in no particular order.
func (d Data) LongLockValues() (values []string) {
	for entry := range d.longLocks {
		values = append(values, entry.Value)
	}
	return values
}

// Clone returns a deep copy of the data, as a replica or a snapshot has one.
func (d Data) Clone() Data {
	c := d
	c.keys = maps.Clone(d.keys)
	c.counters = maps.Clone(d.counters)
	c.handed = maps.Clone(d.handed)
	c.ttls = maps.Clone(d.ttls)
	c.notes = maps.Clone(d.notes)
	c.longLocks = maps.Clone(d.longLocks)
	c.placeholders = maps.Clone(d.placeholders)
	c.tombstones = maps.Clone(d.tombstones)
	c.queues = make(map[string]*queue, len(d.queues))
	for key, q := range d.queues {
		c.queues[key] = q.clone()
	}
	c.vacancies = make(map[string]*vacancies, len(d.vacancies))
	for family, v := range d.vacancies {
		c.vacancies[family] = v.clone()
	}
	c.readers = make(map[string]map[string]int64, len(d.readers))
	for k, readers := range d.readers {
		c.readers[k] = maps.Clone(readers)
	}
	return c
}

func (s *Server) nowMicros() int64 { return s.Clock() / 1e3 }
func (s *Server) nowMillis() int64 { return s.Clock() / 1e6 }

// toMillis returns a duration as it is sent to a script: in ms, rounded up.
func toMillis(d time.Duration) int64 { return protocol.CeilMillis(d) }

// lookup returns a key that exists. It deletes a key that has expired.
func (s *Server) lookup(key string) (storedKey, bool) {
	e, found := s.Data.keys[key]
	if found && e.expires != 0 && s.nowMillis() > e.expires {
		delete(s.Data.keys, key)
		return storedKey{}, false
	}
	return e, found
}

// Held lists the keys of all locks. Given the ID of a Locker, it lists only that Locker's locks, and
// its shares as a reader.
func (s *Server) Held(locker string) (keys []string) {
	for key := range s.Data.keys {
		e, found := s.lookup(key)
		if found && strings.HasPrefix(e.value, locker) && !strings.HasPrefix(key, keyspace.QueuePrefix) {
			keys = append(keys, key)
		}
	}
	for key, readers := range s.Data.readers {
		for value := range readers {
			if locker != "" && strings.HasPrefix(value, locker) && s.readerTimeLeft(key, value) > 0 {
				keys = append(keys, "a share of "+key)
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// pttl returns what the command PTTL returns for a key.
func (s *Server) pttl(key string) int64 {
	switch e, found := s.lookup(key); {
	case !found:
		return pttlNoKey
	case e.expires == 0:
		return pttlNoExpiry
	default:
		return max(0, e.expires-s.nowMillis())
	}
}

// set stores a value with a TTL, as the command SET with PX does.
func (s *Server) set(key, value string, ttl time.Duration) {
	s.Data.keys[key] = storedKey{value: value, expires: s.nowMillis() + toMillis(ttl)}
}

// holderResult returns the PTTL and the value of a key, which a script returns with a refusal.
func (s *Server) holderResult(key string) []any {
	e, _ := s.lookup(key)
	return []any{s.pttl(key), protocol.CutValue(e.value)}
}

// raiseCounterTo raises the counter of a key to token, unless it is higher already.
func (s *Server) raiseCounterTo(key string, token uint64) {
	s.SetCounter(key, max(s.Counter(key), token))
}

// Put sets a key as a client of another library would. With a TTL of 0 the key never expires.
func (s *Server) Put(key, value string, ttl time.Duration) {
	s.set(key, value, ttl)
	if ttl == 0 {
		s.Data.keys[key] = storedKey{value: value}
	}
}

// Del deletes a key.
func (s *Server) Del(key string) { delete(s.Data.keys, key) }

// Get returns the value of a key, and its PTTL as a duration.
func (s *Server) Get(key string) (value string, left time.Duration) {
	e, _ := s.lookup(key)
	return e.value, time.Duration(s.pttl(key)) * time.Millisecond
}

// Counter returns the token counter of a key.
func (s *Server) Counter(key string) uint64 { return s.Data.counters[keyspace.Family(key)] }

// SetCounter sets the token counter of a key.
func (s *Server) SetCounter(key string, n uint64) { s.Data.counters[keyspace.Family(key)] = n }

// KeepCounters replaces the server's token counters by those of other data.
func (s *Server) KeepCounters(of Data) { s.Data.counters = of.counters }
