// Package maintenance performs routine maintenance, such as restarts and failovers, on real servers. The maintenance
// benchmark and the upgrade test share its events. It needs redis-server on the PATH.
//
// The servers use the default Redis settings and an append-only file, and events run at the pace of a real upgrade.
// Tuning the servers for the library, or waiting out a quarantine between faults, would hide its weaknesses.
package maintenance

import (
	"fmt"
	"time"
)

// Topology is the way in which servers are deployed.
type Topology int

const (
	// Standalone is one server.
	Standalone Topology = iota
	// Sentinel is a master, two replicas and three Sentinels.
	Sentinel
	// Cluster is a Redis Cluster of three masters with a replica each.
	Cluster
)

// Event describes a deployment and a maintenance operation on it. No event may cause a held lock to be lost.
type Event struct {
	// Name describes the operation.
	Name     string
	Topology Topology
	// Settings are the lines of the servers' configuration that differ from the defaults.
	Settings []string
	// MaxPause is the target for the longest time in which no lock can be acquired, with default options.
	MaxPause time.Duration
	// Run performs the operation, and returns when the deployment is healthy again.
	Run func(*Deployment) error
}

// Events returns the events of routine maintenance.
func Events() []Event {
	return []Event{
		{
			Name:     "one Redis with persistence restarts in 3 s",
			Topology: Standalone,
			MaxPause: 15 * time.Second,
			Run:      func(d *Deployment) error { return Restart(d.Fleet.Node(0)) },
		},
		{
			Name:     "Sentinel with default settings, planned failover",
			Topology: Sentinel,
			MaxPause: 17 * time.Second,
			Run:      func(d *Deployment) error { return FailOver(d.Group) },
		},
		{
			Name:     "Sentinel with `min-replicas-to-write 1` and no sync delay, planned failover",
			Topology: Sentinel,
			Settings: []string{"min-replicas-to-write 1", "repl-diskless-sync-delay 0"},
			MaxPause: 17 * time.Second,
			Run:      func(d *Deployment) error { return FailOver(d.Group) },
		},
		{
			Name:     "Sentinel, one of two replicas is away for 20 s",
			Topology: Sentinel,
			MaxPause: 2 * time.Second,
			Run:      func(d *Deployment) error { return StopReplicaTemporarily(d.Group) },
		},
		{
			Name:     "a cluster's servers restart in turn, 5 s apart",
			Topology: Cluster,
			MaxPause: 18 * time.Second,
			Run:      func(d *Deployment) error { return RestartInTurn(d.Cluster) },
		},
		{
			Name:     "a cluster's masters fail over in turn",
			Topology: Cluster,
			MaxPause: 15 * time.Second,
			Run:      func(d *Deployment) error { return FailOverInTurn(d.Cluster) },
		},
	}
}

// Deploy starts the event's servers, and returns when they are healthy. The caller must close the deployment.
func (e Event) Deploy() (*Deployment, error) {
	switch e.Topology {
	case Standalone:
		return deployStandalone(e.Settings)
	case Sentinel:
		return deploySentinel(e.Settings)
	case Cluster:
		return deployCluster(e.Settings)
	}
	return nil, fmt.Errorf("maintenance: the event %q has the unknown topology %d", e.Name, e.Topology)
}
