package cluster

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// Move is the migration of one slot, by the commands that redis-cli --cluster reshard sends.
type Move struct {
	slot           int
	source, target *Member
}

// BeginMove marks a slot as importing on the target, and as migrating on its master.
func (a *Admin) BeginMove(slot int, target *Member) (*Move, error) {
	source := a.MasterOf(slot)
	if source == nil {
		return nil, fmt.Errorf("redlocktest: hash slot %d has no master", slot)
	}
	if source == target {
		return nil, fmt.Errorf("redlocktest: hash slot %d is already assigned to %s", slot, target.announcedAddr)
	}
	if err := target.do("CLUSTER", "SETSLOT", slot, "IMPORTING", source.ID()); err != nil {
		return nil, err
	}
	if err := source.do("CLUSTER", "SETSLOT", slot, "MIGRATING", target.ID()); err != nil {
		return nil, errors.Join(err, target.do("CLUSTER", "SETSLOT", slot, "STABLE"))
	}
	return &Move{slot: slot, source: source, target: target}, nil
}

// Keys returns the keys of the slot that the source has, sorted.
func (m *Move) Keys() ([]string, error) {
	reply, err := m.source.send("CLUSTER", "GETKEYSINSLOT", m.slot, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	keys, err := reply.StringSlice()
	slices.Sort(keys)
	return keys, err
}

// MoveKeys moves each key with a MIGRATE of its own, which bypasses any proxy of the target.
func (m *Move) MoveKeys(keys []string) error {
	target := m.target.process
	// REPLACE overwrites any keys that an aborted migration has left on the target.
	prefix := []any{"MIGRATE", loopbackIP, portOf(target.Addr), "", 0, commandTimeout.Milliseconds() / 2, "REPLACE"}
	if target.Password != "" {
		prefix = append(prefix, "AUTH", target.Password)
	}
	for _, key := range keys {
		command := slices.Concat(prefix, []any{"KEYS", key})
		if err := m.source.do(command...); err != nil {
			return err
		}
	}
	return nil
}

// MoveSome moves the first n of Keys, and returns their names.
func (m *Move) MoveSome(n int) ([]string, error) {
	keys, err := m.Keys()
	if err != nil {
		return nil, err
	}
	count := min(max(n, 0), len(keys))
	return keys[:count], m.MoveKeys(keys[:count])
}

// Finish moves the remaining keys, assigns the slot to the target, and waits until all reachable members know that.
func (m *Move) Finish() error {
	// A script may create keys on the source as long as it finds its declared keys there.
	for {
		moved, err := m.MoveSome(math.MaxInt)
		if err != nil {
			return err
		}
		if len(moved) == 0 {
			break
		}
	}
	// The target comes first. Otherwise each of the two would send clients to the other.
	if err := m.target.do("CLUSTER", "SETSLOT", m.slot, "NODE", m.target.ID()); err != nil {
		return err
	}
	sourceErr := m.source.do("CLUSTER", "SETSLOT", m.slot, "NODE", m.target.ID())
	// The command fails if the source has already learned that it lost its last slot, and has become a replica.
	if err := m.source.admin.waitFor(m.checkFinished); err != nil {
		return errors.Join(sourceErr, err)
	}
	return nil
}

// checkFinished returns an error unless all reachable members know the slot's new master.
func (m *Move) checkFinished() error {
	return m.source.admin.checkViews(func(v view) error {
		if v.masterOf(m.slot) != m.target.ID() {
			return fmt.Errorf("hash slot %d is not assigned to %s", m.slot, m.target.announcedAddr)
		}
		return nil
	})
}

// CallOff clears the migration state on both masters, and leaves all keys where they are.
func (m *Move) CallOff() error {
	return errors.Join(
		m.source.do("CLUSTER", "SETSLOT", m.slot, "STABLE"),
		m.target.do("CLUSTER", "SETSLOT", m.slot, "STABLE"),
	)
}
