// Package cluster builds a Redis Cluster from redis-server processes, and performs failovers, slot migrations and
// network partitions on it.
//
// A [Member] is one process. It announces the port of a relay as its bus port, so that every cluster bus message passes
// through the test process, which can drop it (bus.go). Replication uses the client port, which often has no proxy.
// Each member therefore authenticates to its master as a dedicated ACL user, and a partition (a "cut") disables that
// user.
//
// The [Admin] does not cache the topology. It queries the members each time (view.go), because they can fail over
// automatically.
package cluster

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// slotCount is the number of hash slots of every Redis Cluster.
	slotCount = 16384
	// maxMembers is the size of the largest cluster. The relays hold four sockets for each pair of members.
	maxMembers = 100
	// pollInterval is the time between checks while waiting for the cluster to reach a state.
	pollInterval = 25 * time.Millisecond
)

// reservedFlags lists the flags of redis-server on whose values a Member depends.
var reservedFlags = []string{
	"--cluster-enabled", "--cluster-config-file", "--cluster-node-timeout", "--cluster-port", "--cluster-announce-ip",
	"--cluster-announce-port", "--cluster-announce-bus-port", "--masteruser",
}

// Layout describes a cluster at its start.
type Layout struct {
	Masters int
	// Replicas is the number of replicas of each master.
	Replicas    int
	NodeTimeout time.Duration
}

// Size returns the number of servers.
func (l Layout) Size() int { return l.Masters * (1 + l.Replicas) }

// Validate returns one error that lists what is wrong with the layout and with the user's arguments for the servers.
func (l Layout) Validate(serverArgs []string) error {
	var errs []error
	if l.Replicas < 0 || l.Replicas >= maxMembers {
		errs = append(errs, fmt.Errorf("redlocktest: invalid ClusterReplicas %d: must be between 0 and %d", l.Replicas, maxMembers-1))
	} else if l.Size() > maxMembers {
		errs = append(errs, fmt.Errorf("redlocktest: a cluster supports at most %d servers, got %d", maxMembers, l.Size()))
	}
	if l.NodeTimeout < 100*time.Millisecond {
		errs = append(errs, fmt.Errorf("redlocktest: invalid ClusterNodeTimeout %v: must be at least 100ms", l.NodeTimeout))
	}
	for _, arg := range serverArgs {
		flag := strings.ToLower(arg)
		if slices.Contains(reservedFlags, flag) {
			errs = append(errs, fmt.Errorf("redlocktest: Args must not set %s: the flag is managed by the test cluster", flag))
		}
	}
	return errors.Join(errs...)
}

// firstSlot returns the first slot of the master with the given index, rounded as redis-cli rounds it.
func (l Layout) firstSlot(master int) int {
	return int(math.Round(float64(master) * slotCount / float64(l.Masters)))
}

// Admin manages one cluster. Call NewMember, Member.Start and Add for each server in turn, and then Form. After that,
// all methods are safe for concurrent use.
type Admin struct {
	layout  Layout
	members []*Member
	// cutIDs is the set of IDs of the partitioned members.
	cutIDs sync.Map
}

// NewAdmin returns an Admin for a cluster that has no members yet.
func NewAdmin(layout Layout) *Admin { return &Admin{layout: layout} }

// Add registers a started member, and assigns its hash slots if the layout makes it a master.
func (a *Admin) Add(m *Member) error {
	id, err := m.doText("CLUSTER", "MYID")
	if err != nil {
		return err
	}
	m.id.Store(&id)
	a.members = append(a.members, m)
	// With equal epochs, the masters would spend their first seconds resolving collisions. Future replicas get the
	// lower epochs, because Valkey 9 may permanently ignore that a server replicates a master with a lower epoch.
	if err := m.do("CLUSTER", "SET-CONFIG-EPOCH", a.layout.Size()-m.Index); err != nil {
		return err
	}
	if m.Index >= a.layout.Masters {
		return nil
	}
	return m.do("CLUSTER", "ADDSLOTSRANGE", a.layout.firstSlot(m.Index), a.layout.firstSlot(m.Index+1)-1)
}

// Form introduces the members to each other, gives the replicas their masters, and waits until the cluster is healthy.
func (a *Admin) Form() error {
	for _, m := range a.members {
		if err := errors.Join(m.applyCuts(), m.meet(a.members)); err != nil {
			return err
		}
	}
	replicas := a.members[a.layout.Masters:]
	for _, replica := range replicas {
		master := a.members[replica.Index%a.layout.Masters]
		// The command fails until the replica has finished its handshake with the master.
		err := a.waitFor(func() error { return replica.do("CLUSTER", "REPLICATE", master.ID()) })
		if err != nil {
			return err
		}
	}
	if err := a.waitFor(a.checkMembersKnown); err != nil {
		return err
	}
	for _, m := range a.members {
		if err := m.meet(a.members); err != nil {
			return err
		}
	}
	return a.AwaitHealthy()
}

// reachableMembers returns the members that are not down, paused or partitioned.
func (a *Admin) reachableMembers() []*Member {
	return slices.DeleteFunc(slices.Clone(a.members), func(m *Member) bool { return !m.isResponsive() || m.isCut() })
}

// waitFor calls check until it returns nil. The timeout only prevents a hang, and its error wraps the last error of
// check. waitFor fails immediately if the cluster is closed.
func (a *Admin) waitFor(check func() error) error {
	limit := time.Minute + 4*a.layout.NodeTimeout
	deadline := time.Now().Add(limit)
	for {
		err := check()
		switch {
		case err == nil:
			return nil
		case a.members[0].closed.Load():
			return errors.New("redlocktest: the cluster is closed")
		case time.Now().After(deadline):
			return fmt.Errorf("%w (timed out after %v)", err, limit)
		}
		time.Sleep(pollInterval)
	}
}
