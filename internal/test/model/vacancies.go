package model

import (
	"maps"
	"slices"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// vacancies are the slots of a large semaphore that were free; see vacancies.lua.
type vacancies struct {
	// slots are the slots that were free, in ascending order.
	slots []int
	// sweeps has the last sweep for each size that clients gave the semaphore.
	sweeps map[int]sweep
	// expires is the time in ms at which the list expires.
	expires int64
}

type sweep struct {
	// at is the time of the sweep in ms.
	at int64
	// more is true if the sweep stopped before the last slot.
	more bool
}

func (v *vacancies) clone() *vacancies {
	return &vacancies{slots: slices.Clone(v.slots), sweeps: maps.Clone(v.sweeps), expires: v.expires}
}

func (v *vacancies) add(slot int) {
	if i, found := slices.BinarySearch(v.slots, slot); !found {
		v.slots = slices.Insert(v.slots, i, slot)
	}
}

// vacancies returns the vacancies of a semaphore, or nil if it has none.
func (s *Server) vacancies(family string) *vacancies {
	v := s.Data.vacancies[family]
	if v == nil || s.nowMillis() > v.expires {
		return nil
	}
	return v
}

// freeSlots returns free slots in ascending order, and the time in ms until another may expire.
func (s *Server) freeSlots(family string, slots, firstSlot int) (free []int, left int64) {
	if slots <= protocol.MaxSlotsReadDirectly {
		return s.readSlots(family, slots)
	}
	const sweepEvery = 400
	if firstSlot > 0 {
		return s.readFrom(family, firstSlot, slots), sweepEvery
	}
	v := s.vacancies(family)
	if v == nil {
		v = &vacancies{sweeps: make(map[int]sweep)}
		s.Data.vacancies[family] = v
	}
	v.expires = s.nowMillis() + idleLifetimeMillis
	last := v.sweeps[slots]
	since := s.nowMillis() - last.at
	due := since >= sweepEvery || since < 0
	if !due {
		free = s.readVacancies(v, family, slots)
	}
	if due || len(free) < protocol.MaxSlotsReadDirectly && last.more {
		v.sweeps[slots] = s.sweep(v, family, slots)
		free = s.readVacancies(v, family, slots)
	}
	return free, sweepEvery
}

func (s *Server) readSlots(family string, slots int) (free []int, soonest int64) {
	soonest = -1
	for slot := range slots {
		left := s.pttl(keyspace.Slot(family, slot))
		if left == pttlNoKey {
			free = append(free, slot)
		} else if left >= 0 && (soonest < 0 || left < soonest) {
			soonest = left
		}
	}
	return free, soonest
}

// readFrom returns the free slots from the slot first on, without using the vacancies.
func (s *Server) readFrom(family string, first, slots int) (free []int) {
	for slot := first; slot < slots && len(free) < protocol.MaxFreeSlotsListed; slot++ {
		if _, taken := s.lookup(keyspace.Slot(family, slot)); !taken {
			free = append(free, slot)
		}
	}
	return free
}

// readVacancies returns the lowest vacancies that are still free, and removes those that are not.
func (s *Server) readVacancies(v *vacancies, family string, slots int) (free []int) {
	v.slots = slices.DeleteFunc(v.slots, func(slot int) bool {
		if slot >= slots || len(free) == protocol.MaxFreeSlotsListed {
			return false
		}
		_, taken := s.lookup(keyspace.Slot(family, slot))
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
		if slot%100 == 0 && found >= max(protocol.MaxFreeSlotsListed, slot/4) {
			return sweep{at: s.nowMillis(), more: true}
		}
		if _, taken := s.lookup(keyspace.Slot(family, slot)); !taken {
			v.add(slot)
			found++
		}
	}
	return sweep{at: s.nowMillis()}
}

// firstOrZero returns the first of these slots, or 0 if there is none.
func firstOrZero(slots []int) int {
	if len(slots) == 0 {
		return 0
	}
	return slots[0]
}

// integerList returns slots in the form in which a server sends them.
func integerList(slots []int) []any {
	list := make([]any, len(slots))
	for i, slot := range slots {
		list[i] = int64(slot)
	}
	return list
}
