// Package sentinel does the faults of a plan to a real master with two replicas and three Sentinels, all with the
// default settings of Redis and an append-only file. The whole group is the one node of the plan.
//
// A failover needs a replica that is in sync. So each fault waits until the servers that run are healthy, and the
// history counts that wait as part of the fault.
package sentinel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
)

// Kinds are the faults that a group can suffer.
func Kinds() []fault.Kind { return []fault.Kind{fault.PlannedFailover, fault.ReplicaAway} }

// Target is a group that has been started for one plan. It is a nemesis.Target.
type Target struct {
	group *sentineltest.Group

	// mu guards away.
	mu sync.Mutex
	// away holds the replicas that are down, the earliest first.
	away []*sentineltest.Server
}

// Start starts a group. The caller must close it.
func Start() (*Target, error) {
	group, err := sentineltest.StartGroup(sentineltest.Config{Replicas: 2})
	if err != nil {
		return nil, err
	}
	return &Target{group: group}, nil
}

// URL returns the address for redlock.Open.
func (t *Target) URL() string { return t.group.URL() }

// Close ends all servers and Sentinels.
func (t *Target) Close() { t.group.Close() }

// Can says whether the group can suffer a kind of fault. None can happen at a point.
func (t *Target) Can(kind fault.Kind, atPoint bool) bool {
	return !atPoint && slices.Contains(Kinds(), kind)
}

// Arm does nothing, since no fault can happen at a point.
func (t *Target) Arm(fault.Fault, func(node int)) (disarm func()) { return func() {} }

// Begin waits until the group is healthy, and does a fault to it.
func (t *Target) Begin(_ context.Context, f fault.Fault, _ int) error {
	if err := t.group.AwaitHealthy(); err != nil {
		return err
	}
	switch f.Kind {
	case fault.PlannedFailover:
		_, err := t.group.FailOver()
		return err
	case fault.ReplicaAway:
		return t.stopReplica()
	}
	return fmt.Errorf("%s is not for a master behind Sentinel", f.Kind)
}

// stopReplica shuts down one of the replicas that run.
func (t *Target) stopReplica() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	replicas := t.group.Replicas()
	index := slices.IndexFunc(replicas, (*sentineltest.Server).Running)
	if index < 0 {
		return errors.New("all replicas are away already")
	}
	replicas[index].Stop()
	t.away = append(t.away, replicas[index])
	return nil
}

// End starts the replica that has been away for longest. No other fault has an end.
func (t *Target) End(context.Context, fault.Fault, int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.away) == 0 {
		return nil // Begin has failed.
	}
	replica := t.away[0]
	t.away = t.away[1:]
	return replica.Start()
}
