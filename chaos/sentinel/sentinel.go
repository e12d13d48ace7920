// Package sentinel injects the faults of a fault plan into a real Sentinel deployment. The deployment consists of a
// master, two replicas and three Sentinels, and uses the default Redis settings with an append-only file. The plan
// treats the whole deployment as its only node.
//
// Because a failover requires a replica that is in sync, each fault waits until all running servers are healthy. The
// history records this wait as part of the fault.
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

// Kinds returns the fault kinds that a Sentinel deployment supports.
func Kinds() []fault.Kind { return new(Target).injectors().Kinds() }

// injectors returns the table of the supported faults. No proxy inspects the commands, so failpoints are not supported.
func (t *Target) injectors() nemesis.Injectors {
	return nemesis.Injectors{
		fault.PlannedFailover: {Begin: t.failOver},
		fault.ReplicaAway:     {Begin: t.stopReplica, End: t.startReplica},
	}
}

// Target is a running Sentinel deployment dedicated to one plan. It implements [nemesis.Target].
type Target struct {
	deployment *sentineltest.Group

	// mu guards stoppedReplicas.
	mu sync.Mutex
	// stoppedReplicas holds the replicas that are down, in the order in which they were stopped.
	stoppedReplicas []*sentineltest.Server
}

// Start starts a Sentinel deployment. The caller must close it.
func Start() (*Target, error) {
	deployment, err := sentineltest.StartGroup(sentineltest.Config{Replicas: 2})
	if err != nil {
		return nil, err
	}
	return &Target{deployment: deployment}, nil
}

// URL returns the connection URL to pass to redlock.Open.
func (t *Target) URL() string { return t.deployment.URL() }

// Close stops all servers and Sentinels.
func (t *Target) Close() { t.deployment.Close() }

// Can reports whether the deployment supports a fault kind. Failpoints are not supported.
func (t *Target) Can(kind fault.Kind, atPoint bool) bool {
	return t.injectors().Can(kind, atPoint)
}

// Arm is a no-op because failpoints are not supported.
func (t *Target) Arm(fault.Fault, func(node int)) (disarm func()) { return func() {} }

// Begin waits until the deployment is healthy and then injects a fault.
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

// stopReplica shuts down one of the running replicas.
func (t *Target) stopReplica(context.Context, fault.Fault, int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	replicas := t.deployment.Replicas()
	index := slices.IndexFunc(replicas, (*sentineltest.Server).Running)
	if index < 0 {
		return errors.New("cannot stop a replica: all replicas are already down")
	}
	replicas[index].Stop()
	t.stoppedReplicas = append(t.stoppedReplicas, replicas[index])
	return nil
}

// startReplica starts the replica that has been down for longest.
func (t *Target) startReplica(context.Context, fault.Fault, int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.stoppedReplicas) == 0 {
		return nil // Begin has failed.
	}
	replica := t.stoppedReplicas[0]
	t.stoppedReplicas = t.stoppedReplicas[1:]
	return replica.Start()
}
