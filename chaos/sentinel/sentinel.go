// Package sentinel injects the faults of a plan into a real Sentinel deployment: a master, two replicas and three
// Sentinels, with the default settings of Redis and an append-only file. The whole deployment is the plan's only node.
//
// A failover needs a replica that is in sync. So each fault waits until the servers that run are healthy, and the
// history counts that wait as part of the fault.
package sentinel

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
	"github.com/quorumlock/redlock/internal/test/sentineltest"
)

// Kinds returns the faults that a Sentinel deployment supports.
func Kinds() []fault.Kind { return new(Target).injectors().Kinds() }

// injectors returns the table of the supported faults. No proxy inspects the commands, so none can happen at a point.
func (t *Target) injectors() nemesis.Injectors {
	return nemesis.Injectors{
		fault.PlannedFailover: {Begin: t.failOver},
		fault.ReplicaAway:     {Begin: t.stopReplica, End: t.startReplica},
	}
}

// Target is a Sentinel deployment that has been started for one plan. It is a nemesis.Target.
type Target struct {
	deployment *sentineltest.Group

	// mu guards away.
	mu sync.Mutex
	// away holds the replicas that are down, the earliest first.
	away []*sentineltest.Server
}

// Start starts a Sentinel deployment. The caller must close it.
func Start() (*Target, error) {
	deployment, err := sentineltest.StartGroup(sentineltest.Config{Replicas: 2})
	if err != nil {
		return nil, err
	}
	return &Target{deployment: deployment}, nil
}

// URL returns the address for redlock.Open.
func (t *Target) URL() string { return t.deployment.URL() }

// Close ends all servers and Sentinels.
func (t *Target) Close() { t.deployment.Close() }

// Can says whether the deployment supports a kind of fault. No fault can happen at a point.
func (t *Target) Can(kind fault.Kind, atPoint bool) bool {
	return t.injectors().Can(kind, atPoint)
}

// Arm does nothing, since no fault can happen at a point.
func (t *Target) Arm(fault.Fault, func(node int)) (disarm func()) { return func() {} }

// Begin waits until the deployment is healthy, and injects a fault.
func (t *Target) Begin(ctx context.Context, f fault.Fault, node int) error {
	if err := t.deployment.AwaitHealthy(); err != nil {
		return err
	}
	return t.injectors().Begin(ctx, f, node)
}

// End heals a fault.
func (t *Target) End(ctx context.Context, f fault.Fault, node int) error {
	return t.injectors().End(ctx, f, node)
}

func (t *Target) failOver(context.Context, fault.Fault, int) error {
	_, err := t.deployment.FailOver()
	return err
}

// stopReplica shuts down one of the replicas that run.
func (t *Target) stopReplica(context.Context, fault.Fault, int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	replicas := t.deployment.Replicas()
	index := slices.IndexFunc(replicas, (*sentineltest.Server).Running)
	if index < 0 {
		return errors.New("all replicas are away already")
	}
	replicas[index].Stop()
	t.away = append(t.away, replicas[index])
	return nil
}

// startReplica starts the replica that has been down for longest.
func (t *Target) startReplica(context.Context, fault.Fault, int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.away) == 0 {
		return nil // Begin has failed.
	}
	replica := t.away[0]
	t.away = t.away[1:]
	return replica.Start()
}
