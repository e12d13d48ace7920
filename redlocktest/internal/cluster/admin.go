// Package cluster makes a Redis Cluster of redis-server processes, and does to it what an operator or a broken
// network does.
//
// A [Member] is one process. It announces the port of a relay as its bus port, so that every message of the cluster
// bus passes through this program, which can lose it (bus.go). Replication uses the port of the clients, which often
// has no proxy. So each member logs in to its master as an ACL user of its own, and a cut disables that user.
//
// The [Admin] keeps no picture of the cluster. It asks the members each time (view.go), because they fail over by
// themselves.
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
	// pollInterval is the pause between two looks at a cluster that has yet to reach some state.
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

// Admin is the operator of one cluster. Call NewMember, Member.Start and Add for each server in turn, and then Form.
// After that, all methods may be called from several goroutines.
type Admin struct {
	layout  Layout
	members []*Member
	// cutIDs is the set of the IDs of the members that are cut off from the others.
	cutIDs sync.Map
}

// NewAdmin returns the operator of a cluster that has no members yet.
func NewAdmin(layout Layout) *Admin { return &Admin{layout: layout} }

// Add takes in a member that has started, and gives it its slots if it is to be a master.
func (a *Admin) Add(m *Member) error {
	id, err := m.text("CLUSTER", "MYID")
	if err != nil {
		return err
	}
	m.id.Store(&id)
	a.members = append(a.members, m)
	// With equal epochs, the masters would spend their first seconds on resolving the collisions. Those who will be
	// replicas get the lower ones, because Valkey 9 may ignore for good that a server follows a master with a lower epoch.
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
		if err := errors.Join(m.applyCuts(), m.greet(a.members)); err != nil {
			return err
		}
	}
	replicas := a.members[a.layout.Masters:]
	for _, replica := range replicas {
		master := a.members[replica.Index%a.layout.Masters]
		// The command fails until the replica has finished its handshake with the master.
		err := a.await(func() error { return replica.do("CLUSTER", "REPLICATE", master.ID()) })
		if err != nil {
			return err
		}
	}
	if err := a.await(a.checkAcquainted); err != nil {
		return err
	}
	for _, m := range a.members {
		if err := m.greet(a.members); err != nil {
			return err
		}
	}
	return a.AwaitHealthy()
}

// withinReach returns the members that answer and are not cut off.
func (a *Admin) withinReach() []*Member {
	return slices.DeleteFunc(slices.Clone(a.members), func(m *Member) bool { return !m.answers() || m.isCut() })
}

// await calls check until it returns nil. The time limit is only there to end a hang, and await then returns the last
// error of check. It gives up at once if the cluster is closed meanwhile.
func (a *Admin) await(check func() error) error {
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
