package model

import (
	"maps"
	"slices"

	"github.com/quorumlock/redlock/node"
)

// vacancies are the slots of a large semaphore that were free: see vacancies.lua.
type vacancies struct {
	slots   []int         // in rising order
	sweeps  map[int]sweep // the last one, by the number of slots
	expires int64         // in ms
}

type sweep struct {
	at   int64 // in ms
	more bool  // It ended before the last slot.
}

func (v *vacancies) clone() *vacancies {
	return &vacancies{slices.Clone(v.slots), maps.Clone(v.sweeps), v.expires}
}

func (v *vacancies) add(slot int) {
	if i, found := slices.BinarySearch(v.slots, slot); !found {
		v.slots = slices.Insert(v.slots, i, slot)
	}
}

// vacancies returns nil if the semaphore has no list.
func (s *Server) vacancies(family string) *vacancies {
	v := s.Data.vacancies[family]
	if v == nil || s.millis() > v.expires {
		return nil
	}
	return v
}

// freeSlots returns free slots in rising order, and the time in ms until another may expire.
func (s *Server) freeSlots(req *node.Request) (free []int, left int64) {
	family, slots := req.Key, req.Slots
	if slots <= node.MaxSlots {
		return s.readSlots(family, slots)
	}
	const sweepEvery = 400
	if req.FirstSlot > 0 {
		return s.readFrom(family, req.FirstSlot, slots), sweepEvery
	}
	v := s.vacancies(family)
	if v == nil {
		v = &vacancies{sweeps: make(map[int]sweep)}
		s.Data.vacancies[family] = v
	}
	v.expires = s.millis() + keptFor
	last := v.sweeps[slots]
	since := s.millis() - last.at
	due := since >= sweepEvery || since < 0
	if !due {
		free = s.readVacancies(v, family, slots)
	}
	if due || len(free) < node.MaxSlots && last.more {
		v.sweeps[slots] = s.sweep(v, family, slots)
		free = s.readVacancies(v, family, slots)
	}
	return free, sweepEvery
}

func (s *Server) readSlots(family string, slots int) (free []int, soonest int64) {
	soonest = -1
	for slot := range slots {
		left := s.pttl(node.SlotKey(family, slot))
		if left == -2 {
			free = append(free, slot)
		} else if left >= 0 && (soonest < 0 || left < soonest) {
			soonest = left
		}
	}
	return free, soonest
}

// readFrom is read_from of vacancies.lua.
func (s *Server) readFrom(family string, first, slots int) (free []int) {
	for slot := first; slot < slots && len(free) < node.MaxFree; slot++ {
		if _, taken := s.live(node.SlotKey(family, slot)); !taken {
			free = append(free, slot)
		}
	}
	return free
}

// readVacancies returns the lowest vacancies that are still free, and removes those that are not.
func (s *Server) readVacancies(v *vacancies, family string, slots int) (free []int) {
	v.slots = slices.DeleteFunc(v.slots, func(slot int) bool {
		if slot >= slots || len(free) == node.MaxFree {
			return false
		}
		_, taken := s.live(node.SlotKey(family, slot))
		if !taken {
			free = append(free, slot)
		}
		return taken
	})
	return free
}

func (s *Server) sweep(v *vacancies, family string, slots int) sweep {
	found := 0
	for slot := range slots {
		if slot%100 == 0 && found >= max(node.MaxFree, slot/4) {
			return sweep{at: s.millis(), more: true}
		}
		if _, taken := s.live(node.SlotKey(family, slot)); !taken {
			v.add(slot)
			found++
		}
	}
	return sweep{at: s.millis()}
}

// lowest returns the first of these slots, or 0.
func lowest(slots []int) int {
	if len(slots) == 0 {
		return 0
	}
	return slots[0]
}

// numbers returns slots as a server sends them.
func numbers(slots []int) []any {
	list := make([]any, len(slots))
	for i, slot := range slots {
		list[i] = int64(slot)
	}
	return list
}
