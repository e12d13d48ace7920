package model

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorumlock/redlock/node"
)

// left is how long a reader still has, in ms: 0 for none.
func (s *Server) left(key, value string) int64 {
	if e, _ := s.live(key); e.value != node.ReadersHold {
		return 0
	}
	return max(0, s.Data.readers[key][value]-s.millis())
}

// lives is how long a holder still has.
func (s *Server) lives(key, value string) int64 {
	if node.Reader(value) {
		return s.left(key, value)
	}
	return s.pttl(key)
}

func (s *Server) holds(key, value string) bool {
	if node.Reader(value) {
		return s.left(key, value) > 0
	}
	e, found := s.live(key)
	return found && e.value == value
}

func (s *Server) join(key, value string, ttl int64) {
	ends := s.millis() + max(ttl, s.left(key, value))
	if e, _ := s.live(key); e.value != node.ReadersHold || s.Data.readers[key] == nil {
		s.Data.readers[key] = make(map[string]int64)
	}
	s.Data.readers[key][value] = ends
	s.shared(key)
}

// shared is mark of readers.lua: it makes the key live as long as its last reader, and says
// whether there is one.
func (s *Server) shared(key string) bool {
	last := int64(0)
	for _, ends := range s.Data.readers[key] {
		last = max(last, ends)
	}
	if last <= s.millis() {
		delete(s.Data.keys, key)
		delete(s.Data.readers, key)
		return false
	}
	s.Data.keys[key] = entry{node.ReadersHold, last}
	return true
}

func (s *Server) share(rules *node.Rules, req *node.Request, floor uint64) any {
	e, found := s.live(req.Key)
	if found && e.value != node.ReadersHold || s.left(req.Key, req.Value) == 0 && s.barred(req.Key, req.Standing) {
		return s.holder(req.Key)
	}
	s.join(req.Key, req.Value, px(req.TTL))
	if counter := s.Counter(req.Key); found && rules.Fencing && counter > floor {
		return int64(counter)
	}
	return s.token(rules, req, floor)
}

func (s *Server) part(req *node.Request, other string, until int64) any {
	if other != "" {
		s.join(req.Key, other, until-s.millis())
	}
	delete(s.Data.readers[req.Key], req.Value)
	if !s.shared(req.Key) {
		s.wake(req.Key)
	}
	return yes
}

// readersOf are the readers of a key, by when their time ends.
func (s *Server) readersOf(key string) (values []any) {
	for _, value := range slices.SortedFunc(maps.Keys(s.Data.readers[key]), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.left(key, a), s.left(key, b)), cmp.Compare(a, b))
	}) {
		if s.left(key, value) > 0 {
			values = append(values, value)
		}
	}
	return values
}
