package model

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/node"
)

// Data is what a master keeps.
type Data struct {
	keys      map[string]entry
	readers   map[string]map[string]int64 // by key, when they end: ms
	counters  map[string]uint64           // by family
	queues    map[string]*queue           // by the key of the queue
	vacancies map[string]*vacancies       // by family
	ttls      map[int64]int64             // see ttls.lua
	epoch     epoch
	known     known
	began     int64 // when its quarantine did, in ms by a client's clock
}

type entry struct {
	value   string
	expires int64 // in ms on the clock of the server; 0: never
}

// NewData is that of an empty server.
func NewData() Data {
	return Data{keys: make(map[string]entry), readers: make(map[string]map[string]int64), counters: make(map[string]uint64),
		queues: make(map[string]*queue), vacancies: make(map[string]*vacancies), ttls: make(map[int64]int64)}
}

// Clone copies it, as a replica does or a file.
func (d Data) Clone() Data {
	c := d
	c.keys, c.counters, c.ttls = maps.Clone(d.keys), maps.Clone(d.counters), maps.Clone(d.ttls)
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

func (s *Server) micros() int64 { return s.Clock() / 1e3 }
func (s *Server) millis() int64 { return s.Clock() / 1e6 }

// px is a TTL as it is sent: in ms, rounded up.
func px(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// live looks a key up, and forgets it if its time is over.
func (s *Server) live(key string) (entry, bool) {
	e, found := s.Data.keys[key]
	if found && e.expires != 0 && s.millis() > e.expires {
		delete(s.Data.keys, key)
		return entry{}, false
	}
	return e, found
}

// Held lists the keys of locks. With a name of a Locker, it lists only those that this
// Locker has, and its shares.
func (s *Server) Held(locker string) (keys []string) {
	for key := range s.Data.keys {
		if e, found := s.live(key); found && strings.HasPrefix(e.value, locker) && !strings.HasPrefix(key, node.QueuePrefix) {
			keys = append(keys, key)
		}
	}
	for key, readers := range s.Data.readers {
		for value := range readers {
			if locker != "" && strings.HasPrefix(value, locker) && s.left(key, value) > 0 {
				keys = append(keys, "a share of "+key)
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// pttl is PTTL.
func (s *Server) pttl(key string) int64 {
	switch e, found := s.live(key); {
	case !found:
		return -2
	case e.expires == 0:
		return -1
	default:
		return max(0, e.expires-s.millis())
	}
}

// set is SET with PX.
func (s *Server) set(key, value string, ttl time.Duration) {
	s.Data.keys[key] = entry{value, s.millis() + px(ttl)}
}

// holder is {PTTL, value} of whoever has the key.
func (s *Server) holder(key string) []any {
	e, _ := s.live(key)
	return []any{s.pttl(key), e.value}
}

// atLeast is ZADD with GT, of a counter.
func (s *Server) atLeast(key string, token uint64) { s.SetCounter(key, max(s.Counter(key), token)) }

// Put sets a key for a client of another kind, for ever if the TTL is 0.
func (s *Server) Put(key, value string, ttl time.Duration) {
	s.set(key, value, ttl)
	if ttl == 0 {
		s.Data.keys[key] = entry{value: value}
	}
}

// Del deletes a key.
func (s *Server) Del(key string) { delete(s.Data.keys, key) }

// Get reads a key, and how long it still has.
func (s *Server) Get(key string) (value string, left time.Duration) {
	e, _ := s.live(key)
	return e.value, time.Duration(s.pttl(key)) * time.Millisecond
}

// Counter is that of a key's name, and SetCounter sets it.
func (s *Server) Counter(key string) uint64 { return s.Data.counters[node.Family(key)] }

// SetCounter sets the counter of a key's name.
func (s *Server) SetCounter(key string, n uint64) { s.Data.counters[node.Family(key)] = n }

// KeepCounters takes over the counters of other data.
func (s *Server) KeepCounters(of Data) { s.Data.counters = of.counters }
