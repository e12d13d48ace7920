package cluster

import (
	"errors"
	"fmt"
)

// SetCut begins or ends the member's isolation from the other members.
func (m *Member) SetCut(cut bool) error {
	if cut {
		m.admin.cutIDs.Store(m.ID(), struct{}{})
	} else {
		m.admin.cutIDs.Delete(m.ID())
	}
	return m.admin.applyCuts()
}

// SetReplicationCut keeps the member from replicating any master, or allows that again.
func (m *Member) SetReplicationCut(cut bool) error {
	m.replicationCut.Store(cut)
	return m.admin.applyCuts()
}

// applyCuts updates the replication users on all responsive members to match the current partitions.
func (a *Admin) applyCuts() error {
	var errs []error
	for _, member := range a.members {
		if !member.isResponsive() {
			continue // Start and Resume apply the partitions later.
		}
		err := member.applyCuts()
		if member.isResponsive() {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (m *Member) isCut() bool { return m.admin.isCut(m.ID()) }

func (a *Admin) isCut(id string) bool {
	_, cut := a.cutIDs.Load(id)
	return cut
}

// replicationUser returns the ACL user with which the member authenticates to its master.
func (m *Member) replicationUser() string { return fmt.Sprint("redlocktest-replica-", m.Index) }

// applyCuts allows a member to replicate from m unless a partition or a replication cut separates the two.
func (m *Member) applyCuts() error {
	m.cutsMu.Lock()
	defer m.cutsMu.Unlock()
	for _, other := range m.admin.members {
		allowed := !m.isCut() && !other.isCut() && !other.replicationCut.Load()
		if err := m.allowReplication(other.replicationUser(), allowed); err != nil {
			return err
		}
	}
	return nil
}

// allowReplication creates or enables a user that may only replicate, or disables it and closes its connections.
func (m *Member) allowReplication(user string, allowed bool) error {
	if allowed {
		return m.do("ACL", "SETUSER", user, "on", "nopass", "+ping", "+replconf", "+psync", "+sync")
	}
	if err := m.do("ACL", "SETUSER", user, "off"); err != nil {
		return err
	}
	return m.do("CLIENT", "KILL", "USER", user)
}
