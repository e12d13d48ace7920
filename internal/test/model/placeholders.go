package model

import (
	"maps"
	"slices"

	"github.com/quorumlock/redlock/internal/protocol"
)

// listPlaceholder mirrors list_placeholder in placeholders.lua.
func (s *Server) listPlaceholder(entry protocol.Entry, ttl int64) {
	s.purgePlaceholders()
	if !s.listsPlaceholder(entry) {
		s.Data.placeholders[entry] = s.nowMillis() + ttl
	}
}

func (s *Server) listsPlaceholder(entry protocol.Entry) bool {
	_, isListed := s.Data.placeholders[entry]
	return isListed
}

// endPlaceholder replaces the entry of a placeholder by a tombstone, as force-release.lua does.
func (s *Server) endPlaceholder(entry protocol.Entry) {
	if s.listsPlaceholder(entry) {
		s.Data.tombstones[tombstone{Entry: entry, kind: protocol.TombstoneOfForce}] = s.Data.placeholders[entry]
		delete(s.Data.placeholders, entry)
	}
}

// purgePlaceholders removes the expired entries, as periodic-check.lua and list_placeholder do.
func (s *Server) purgePlaceholders() {
	maps.DeleteFunc(s.Data.placeholders, func(_ protocol.Entry, expires int64) bool { return expires < s.nowMillis() })
}

// withPlaceholderFlag ends the result of a script with a 1 if the server lists placeholders.
func (s *Server) withPlaceholderFlag(result []any) []any {
	if len(s.Data.placeholders) == 0 {
		return result
	}
	return append(result, resultYes)
}

// holdsOnlyPlaceholders mirrors holds_only_placeholders in copy-long-locks.lua.
func (s *Server) holdsOnlyPlaceholders(key string) bool {
	holder, _ := s.lookup(key)
	values := []any{holder.value}
	if holdsSet(holder.value) {
		values = s.readersOf(key)
	}
	isLock := func(value any) bool { return !s.listsPlaceholder(protocol.Entry{Key: key, Value: value.(string)}) }
	return len(values) > 0 && !slices.ContainsFunc(values, isLock)
}

// copyPlaceholders mirrors copy-placeholders.lua.
func (s *Server) copyPlaceholders(req protocol.CopyPlaceholders) any {
	copier := &s.Data.placeholderCopier
	hasTurn := s.nowMillis() > copier.expires || copier.value == req.Copier
	switch {
	case hasTurn && req.Turn == 0:
		*copier = storedKey{}
	case hasTurn:
		*copier = storedKey{value: req.Copier, expires: s.nowMillis() + toMillis(req.Turn)}
	}
	for _, placeholder := range req.Placeholders {
		wasForced := s.Data.tombstones[tombstone{Entry: placeholder.Entry, kind: protocol.TombstoneOfForce}] >= s.nowMillis()
		if !wasForced && !s.listsPlaceholder(placeholder.Entry) {
			s.copyPlaceholder(placeholder)
		}
	}
	return boolResult(hasTurn)
}

func (s *Server) copyPlaceholder(placeholder protocol.LongLock) {
	holder, found := s.lookup(placeholder.Key)
	isReader := protocol.IsReader(placeholder.Value)
	if counter := s.Counter(placeholder.Key); isReader && !found && counter > 0 {
		s.SetCounter(placeholder.Key, counter+1)
	}
	switch {
	case isReader && (!found || holder.value == protocol.ReadersMarker):
		s.addReader(placeholder.Key, placeholder.Value, toMillis(placeholder.Left))
	case !found:
		s.set(placeholder.Key, placeholder.Value, placeholder.Left)
	case holder.value != placeholder.Value:
		return
	}
	s.listPlaceholder(placeholder.Entry, toMillis(placeholder.Left))
}
