package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// AwaitHealthy waits until the reachable members form a working cluster and agree on it, and until its replicas
// have the writes from before the call.
func (a *Admin) AwaitHealthy() error {
	goals := offsetGoals{}
	return a.waitFor(func() error {
		if err := a.checkHealthy(); err != nil {
			clear(goals) // A failover may lose the writes that a goal stands for.
			return err
		}
		return a.checkCaughtUp(goals)
	})
}

// offsetGoals maps each master to the replication offset that its replicas must reach. Each offset is read only once,
// because replicas may never fully catch up with a master under continuous writes.
type offsetGoals map[*Member]int64

// checkCaughtUp returns an error if a replica is behind the goal of its master. It adds the goals that are missing.
func (a *Admin) checkCaughtUp(goals offsetGoals) error {
	for _, m := range a.reachableMembers() {
		v, err := m.view()
		if err != nil {
			return err
		}
		master := a.memberByID(v[m.ID()].masterID)
		if master == nil || m.replicationCut.Load() {
			continue
		}
		if _, known := goals[master]; !known {
			goal, err := master.replicationOffset()
			if err != nil {
				return err
			}
			goals[master] = goal
		}
		offset, err := m.replicationOffset()
		if err != nil {
			return err
		}
		if offset < goals[master] {
			return fmt.Errorf("redlocktest: %s has not caught up with its master", m.announcedAddr)
		}
	}
	return nil
}

// replicationOffset returns how much of the replication stream a master has written, or a replica has applied.
func (m *Member) replicationOffset() (int64, error) {
	info, err := m.doText("INFO", "replication")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(info, "master_repl_offset:")
	digits, _, _ := strings.Cut(rest, "\r\n")
	return strconv.ParseInt(digits, 10, 64)
}

// checkHealthy returns the first reason why the cluster is not healthy, or nil.
func (a *Admin) checkHealthy() error {
	members := a.reachableMembers()
	if len(members) == 0 {
		return errors.New("redlocktest: all servers are down, paused or partitioned")
	}
	for _, m := range members {
		if err := m.checkReplyHas("cluster_state:ok", "CLUSTER", "INFO"); err != nil {
			return err
		}
	}
	if err := a.checkMembersKnown(); err != nil {
		return err
	}
	reference, err := members[0].view()
	if err != nil {
		return err
	}
	if err := a.checkViews(func(v view) error { return checkAgreement(v, reference, members) }); err != nil {
		return err
	}
	for _, m := range a.members {
		if err := a.checkRole(m, reference[m.ID()], members); err != nil {
			return err
		}
	}
	return nil
}

// checkMembersKnown returns an error unless each reachable member knows all members and has no pending handshake.
func (a *Admin) checkMembersKnown() error {
	return a.checkViews(func(v view) error {
		for _, m := range a.members {
			if _, known := v[m.ID()]; !known {
				return fmt.Errorf("%s is unknown", m.announcedAddr)
			}
		}
		if len(v) > len(a.members) {
			return errors.New("a handshake is still in progress")
		}
		return nil
	})
}

// checkAgreement returns an error if v flags a member as failing, or disagrees with the reference about its role or
// hash slots.
func checkAgreement(v, reference view, members []*Member) error {
	for _, m := range members {
		entry := v[m.ID()]
		expected := reference[m.ID()]
		if entry.isSuspected() {
			return fmt.Errorf("%s has failed", m.announcedAddr)
		}
		if entry.masterID != expected.masterID || !slices.Equal(entry.slots, expected.slots) {
			return fmt.Errorf("the role or hash slots of %s differ from what other servers report", m.announcedAddr)
		}
	}
	return nil
}

// checkRole returns an error if m has hash slots but is unreachable, or is a reachable replica that is not in sync.
func (a *Admin) checkRole(m *Member, entry viewEntry, reachable []*Member) error {
	if !slices.Contains(reachable, m) {
		if len(entry.slots) > 0 {
			return fmt.Errorf("redlocktest: %s is down, paused or partitioned, and no replica has taken over its hash slots", m.announcedAddr)
		}
		return nil
	}
	master := a.memberByID(entry.masterID)
	if master == nil || m.replicationCut.Load() {
		return nil
	}
	if err := m.checkReplyHas("master_link_status:up", "INFO", "replication"); err != nil {
		return err
	}
	// After a full sync, a master sends its writes only once the replica has acknowledged the snapshot.
	online := fmt.Sprintf("port=%s,state=online", portOf(m.process.Addr))
	return master.checkReplyHas(online, "INFO", "replication")
}

// checkReplyHas returns an error unless the member's reply to a command contains the wanted text.
func (m *Member) checkReplyHas(wanted string, command ...any) error {
	reply, err := m.doText(command...)
	if err != nil {
		return err
	}
	if !strings.Contains(reply, wanted) {
		return fmt.Errorf("redlocktest: %s does not report %s", m.announcedAddr, wanted)
	}
	return nil
}
