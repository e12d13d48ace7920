package peers

import "sync/atomic"

// LayoutConflict records that a hash slot has refused the client's layout (R18).
//
// Clients with different numbers of voters share only one of them. Each could find a majority among the rest, so
// one refusal must stop all voters of a client.
type LayoutConflict struct{ latest atomic.Pointer[refusal] }

type refusal struct {
	by  *Member
	err error
}

// Record notes the refusal of a node.
func (c *LayoutConflict) Record(member *Member, err error) {
	c.latest.Store(&refusal{by: member, err: err})
}

// Resolve notes that a node has accepted the layout. That ends the conflict if this node has reported it last. Any
// other node that still refuses reports that again at its next probe.
func (c *LayoutConflict) Resolve(member *Member) {
	if latest := c.latest.Load(); latest != nil && latest.by == member {
		c.latest.CompareAndSwap(latest, nil)
	}
}

// Err returns the refusal, or nil if there is no conflict.
func (c *LayoutConflict) Err() error {
	if latest := c.latest.Load(); latest != nil {
		return latest.err
	}
	return nil
}
