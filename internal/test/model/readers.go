package model

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
)

// readerTimeLeft returns how many ms a reader has left, or 0 if the value has no share of the key.
func (s *Server) readerTimeLeft(key, value string) int64 {
	if e, _ := s.lookup(key); e.value != protocol.ReadersMarker {
		return 0
	}
	return s.timeLeftInSet(key, value)
}

// timeLeftInSet returns how many ms a value has left among a key's readers or in its barrier, or else 0.
func (s *Server) timeLeftInSet(key, value string) int64 {
	if e, _ := s.lookup(key); !holdsSet(e.value) {
		return 0
	}
	return max(0, s.Data.readers[key][value]-s.nowMillis())
}

// holderTimeLeft returns how many ms the holder of a value has left, whether it is a reader or a
// writer.
func (s *Server) holderTimeLeft(key, value string) int64 {
	if protocol.IsReader(value) {
		return s.readerTimeLeft(key, value)
	}
	return s.pttl(key)
}

func (s *Server) holds(key, value string) bool {
	if protocol.IsReader(value) {
		return s.readerTimeLeft(key, value) > 0
	}
	e, found := s.lookup(key)
	return found && e.value == value
}

func (s *Server) addReader(key, value string, ttl int64) {
	ends := s.nowMillis() + max(ttl, s.readerTimeLeft(key, value))
	if e, _ := s.lookup(key); e.value != protocol.ReadersMarker || s.Data.readers[key] == nil {
		s.Data.readers[key] = make(map[string]int64)
	}
	s.Data.readers[key][value] = ends
	s.Data.keys[key] = storedKey{value: protocol.ReadersMarker}
	s.expireWithLastReader(key)
}

// expireWithLastReader makes a key expire with its last reader, and reports whether any reader
// remains.
func (s *Server) expireWithLastReader(key string) bool {
	last := int64(0)
	for _, ends := range s.Data.readers[key] {
		last = max(last, ends)
	}
	if last <= s.nowMillis() {
		delete(s.Data.keys, key)
		delete(s.Data.readers, key)
		return false
	}
	s.Data.keys[key] = storedKey{value: s.Data.keys[key].value, expires: last}
	return true
}

func (s *Server) acquireShared(rules *protocol.Rules, req *protocol.Request, floor uint64) any {
	e, found := s.lookup(req.Key)
	writerHolds := found && e.value != protocol.ReadersMarker
	if writerHolds || (s.queueBarsReader(req.Key, req.Standing) && s.readerTimeLeft(req.Key, req.Value) == 0) {
		return s.holderResult(req.Key)
	}
	s.addReader(req.Key, req.Value, toMillis(req.TTL))
	s.listIfLong(rules, req.Key, req.Value, req.TTL)
	if counter := s.Counter(req.Key); found && rules.Fencing && counter > floor {
		return int64(counter)
	}
	return s.nextToken(rules, req.Key, req.Token, floor)
}

// releaseReader removes a reader. If replacement is set, that value becomes a reader until the given
// time in ms.
func (s *Server) releaseReader(key, value, replacement string, until int64) any {
	if replacement != "" {
		s.addReader(key, replacement, until-s.nowMillis())
	}
	delete(s.Data.readers[key], value)
	if !s.expireWithLastReader(key) {
		s.wakeWaiters(key)
	}
	return resultYes
}

// readersOf returns the values of a key's readers or of its barrier, in the order in which they expire.
func (s *Server) readersOf(key string) (values []any) {
	for _, value := range slices.SortedFunc(maps.Keys(s.Data.readers[key]), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.timeLeftInSet(key, a), s.timeLeftInSet(key, b)), cmp.Compare(a, b))
	}) {
		if s.timeLeftInSet(key, value) > 0 {
			values = append(values, value)
		}
	}
	return values
}
