package cluster

import (
	"errors"
	"fmt"
	"time"
)

// failoverRetryInterval is a little more than the 5 s after which a server gives up a manual failover. That happens,
// for example, if the masters have voted on the same shard within the last two node timeouts.
const failoverRetryInterval = 5500 * time.Millisecond

// Failover makes the member, which must be a replica, the master of its shard. With force, its master is not asked.
// Failover returns when all reachable members know the new master.
func (m *Member) Failover(force bool) error {
	command := []any{"CLUSTER", "FAILOVER"}
	if force {
		command = append(command, "FORCE")
	}
	if m.isCut() {
		return fmt.Errorf("redlocktest: cannot promote %s while it is partitioned from the cluster bus: call MendBus first", m.announcedAddr)
	}
	if err := m.do(command...); err != nil {
		return err
	}
	lastRequest := time.Now()
	return m.admin.waitFor(func() error {
		err := m.admin.checkViews(m.checkHasSlots)
		if err != nil && time.Since(lastRequest) > failoverRetryInterval {
			lastRequest = time.Now()
			return errors.Join(err, m.do(command...))
		}
		return err
	})
}

// checkHasSlots returns an error unless the member is the master of some slot in the view.
func (m *Member) checkHasSlots(v view) error {
	if len(v[m.ID()].slots) == 0 {
		return fmt.Errorf("%s has not been promoted to master", m.announcedAddr)
	}
	return nil
}
