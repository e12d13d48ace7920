package main

import (
	"strconv"
	"strings"
)

// This file has what doctor says about memory limits and evictions. It mirrors the rules of
// node/eviction.go and node/lua/evictions.lua, but changes nothing on a node.

// mayEvict reports whether the node deletes keys when its memory is full.
func (s *sight) mayEvict() bool {
	return s.hasEvictionPolicy() && (s.MaxMemory > 0 || s.limitHidden)
}

func (s *sight) hasEvictionPolicy() bool {
	return s.Eviction != "" && s.Eviction != "noeviction"
}

// evictedKeys is the node's counter of evictions, or 0 if the node hides it.
func (s *sight) evictedKeys() int64 {
	if s.EvictedKeys == nil {
		return 0
	}
	return *s.EvictedKeys
}

// evictedSince reports whether the node may have evicted keys since its epoch was written.
// record is the value of node.EvictionsKey, or "" if there is none.
func (s *sight) evictedSince(record string) bool {
	if record == "" {
		return s.mayEvict() || s.evictedKeys() != 0
	}
	count, _, _ := strings.Cut(record, "|")
	return count != strconv.FormatInt(s.evictedKeys(), 10)
}

// judgeMemory finds out whether the node evicts keys, or may soon. It calls broken if the node
// cannot vote for that reason.
func (e *examination) judgeMemory(s *sight, broken func(string, ...any)) {
	const policy = "evicts keys when its memory is full (maxmemory-policy %s)"
	switch {
	case !s.mayEvict() && s.hasEvictionPolicy():
		e.find(warning, s, "would evict keys (maxmemory-policy %s) as soon as maxmemory is set: set noeviction", s.Eviction)
	case !s.mayEvict():
	case !strings.HasPrefix(s.Eviction, "volatile-"):
		broken(policy+", also those that the restart guard needs: CONFIG SET maxmemory-policy noeviction", s.Eviction)
		return
	case s.EvictedKeys == nil:
		broken(policy+", and does not say when it has: CONFIG SET maxmemory-policy noeviction", s.Eviction)
		return
	case s.evictedKeys() > 0:
		e.find(warning, s, policy+", and has done so: each time it sits out a quarantine. Give it more memory, or set noeviction", s.Eviction)
	default:
		e.find(warning, s, policy+", and then sits out a quarantine: set noeviction, or see that it never fills up", s.Eviction)
	}
	if s.MaxMemory > 0 && s.UsedMemory > s.MaxMemory/10*9 {
		e.find(warning, s, "uses more than nine tenths of its maxmemory: when it is full it refuses locks")
	}
}
