package redlocktest

import "github.com/quorumlock/redlock/redlocktest/internal/cluster"

// SlotMove represents a hash slot migration in progress between two masters. Until Finish or CallOff is called, the
// source replies with ASK or TRYAGAIN for keys that it does not have.
type SlotMove struct{ move *cluster.Move }

// MoveSlot migrates a hash slot to another master one key at a time, like redis-cli --cluster reshard.
func (c *Cluster) MoveSlot(slot int, to *ClusterServer) error {
	move, err := c.BeginMove(slot, to)
	if err != nil {
		return err
	}
	return move.Finish()
}

// BeginMove starts a migration by marking a hash slot as importing on the target master and as migrating on its current
// master. It does not move any keys.
func (c *Cluster) BeginMove(slot int, to *ClusterServer) (*SlotMove, error) {
	move, err := c.admin.BeginMove(slot, to.member)
	if err != nil {
		return nil, err
	}
	return &SlotMove{move}, nil
}

// Keys returns the keys in the hash slot that remain on the source, in sorted order.
func (m *SlotMove) Keys() ([]string, error) { return m.move.Keys() }

// MoveKeys migrates the given keys one at a time. Keys that do not exist on the source are skipped.
func (m *SlotMove) MoveKeys(keys ...string) error { return m.move.MoveKeys(keys) }

// MoveSome migrates up to n keys, in the order returned by Keys, and returns their names.
func (m *SlotMove) MoveSome(n int) ([]string, error) { return m.move.MoveSome(n) }

// Finish migrates the remaining keys and assigns the hash slot to the target. It returns once all reachable servers
// report the new assignment.
func (m *SlotMove) Finish() error { return m.move.Finish() }

// CallOff aborts the migration by running CLUSTER SETSLOT STABLE on both masters. The hash slot remains assigned to the
// source. Keys that were already migrated remain on the target, where clients cannot access them.
func (m *SlotMove) CallOff() error { return m.move.CallOff() }
