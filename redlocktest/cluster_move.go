package redlocktest

import "github.com/quorumlock/redlock/redlocktest/internal/cluster"

// SlotMove is a hash slot on its way from one master to another. Until Finish or CallOff, the source answers ASK or
// TRYAGAIN for keys that it does not have.
type SlotMove struct{ move *cluster.Move }

// MoveSlot moves a hash slot to another master key by key, as redis-cli --cluster reshard does.
func (c *Cluster) MoveSlot(slot int, to *ClusterServer) error {
	move, err := c.BeginMove(slot, to)
	if err != nil {
		return err
	}
	return move.Finish()
}

// BeginMove marks a hash slot as importing on the master to, and as migrating on its present master. It moves no key.
func (c *Cluster) BeginMove(slot int, to *ClusterServer) (*SlotMove, error) {
	move, err := c.admin.BeginMove(slot, to.member)
	if err != nil {
		return nil, err
	}
	return &SlotMove{move}, nil
}

// Keys returns the keys of the hash slot that are still on the source, sorted.
func (m *SlotMove) Keys() ([]string, error) { return m.move.Keys() }

// MoveKeys moves the named keys, one by one. A key that the source does not have is skipped.
func (m *SlotMove) MoveKeys(keys ...string) error { return m.move.MoveKeys(keys) }

// MoveSome moves the first n of Keys, or all if there are fewer, and returns their names.
func (m *SlotMove) MoveSome(n int) ([]string, error) { return m.move.MoveSome(n) }

// Finish moves the remaining keys and gives the hash slot to the target. It returns when all servers within reach
// know that.
func (m *SlotMove) Finish() error { return m.move.Finish() }

// CallOff ends the move with CLUSTER SETSLOT STABLE on both masters. The hash slot stays with the source. Keys that have
// moved stay on the target, where no client finds them.
func (m *SlotMove) CallOff() error { return m.move.CallOff() }
