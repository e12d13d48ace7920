package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
)

// roundTripSamples is the number of commands from which a node's round-trip time is taken.
const roundTripSamples = 21

// nodeStatus is the state of one node before the measurements.
type nodeStatus struct {
	Name string `json:"node"`
	// RTT is the median duration of a command that does nothing. It is negative if the node never answered.
	RTT display.Millis `json:"rtt_ms"`
	// Error says why the node grants no locks. It is empty for a usable node.
	Error string `json:"error,omitempty"`

	node connect.Node
	placement
}

func (s nodeStatus) isUsable() bool { return s.Error == "" }

// checkNodes tests each node as a fleet of one, because a node can answer and still refuse locks, as a replica does.
func (r *runner) checkNodes(ctx context.Context, nodes []connect.Node) []nodeStatus {
	statuses := make([]nodeStatus, len(nodes))
	fleets := make([]*privateFleet, len(nodes))
	var checking sync.WaitGroup
	for i, n := range nodes {
		statuses[i] = nodeStatus{Name: n.Name(), node: n}
		fleets[i] = r.newFleet("check", connect.Fleet{n})
		checking.Go(func() { statuses[i].Error = describeFailure(ctx, fleets[i]) })
	}
	checking.Wait()
	// The round trips are measured one node at a time, so that they do not include the load of the other checks.
	for i, n := range nodes {
		timeout := r.flags.TimeoutOr(connect.DiagnosticTimeout)
		statuses[i].RTT = measureRoundTrip(ctx, n, fleets[i].lockKey(n, testLockName), timeout)
		if n.IsVoter() && statuses[i].isUsable() {
			statuses[i].placement = readPlacement(ctx, n, timeout)
		}
	}
	return statuses
}

// describeFailure returns why a fleet of one node grants no lock, or "" if it grants one.
func describeFailure(ctx context.Context, fleet *privateFleet) string {
	defer fleet.close()
	err := fleet.open(1)
	if err == nil {
		err = fleet.activate(ctx)
	}
	if err == nil {
		return ""
	}
	return connect.WithoutAddress(err).Error()
}

// measureRoundTrip returns the median round-trip time to a node, or a negative value if the node does not answer.
func measureRoundTrip(ctx context.Context, n connect.Node, key string, timeout time.Duration) display.Millis {
	client := n.NewPlainClient(timeout)
	defer client.Close()
	var roundTrips []display.Millis
	for range roundTripSamples {
		began := time.Now()
		// The user may lack the permission for PING, and a proxy may lack TIME.
		if client.PTTL(ctx, key).Err() != nil {
			break
		}
		roundTrips = append(roundTrips, display.Millis(time.Since(began)))
	}
	if len(roundTrips) == 0 {
		return -1
	}
	return median(roundTrips)
}

// checkQuorum returns an error that names the unusable nodes if a group has no quorum.
func checkQuorum(statuses []nodeStatus) error {
	if toleratedFailures(statuses) >= 0 {
		return nil
	}
	var failures []error
	for _, status := range statuses {
		if !status.isUsable() {
			failures = append(failures, fmt.Errorf("node %s: %w", status.Name, errors.New(status.Error)))
		}
	}
	return fmt.Errorf("%w: %v", redlock.ErrNoQuorum, errs.Join(failures...))
}

func splitIntoGroups(statuses []nodeStatus) [][]nodeStatus {
	return slices.Collect(slices.Chunk(statuses, statuses[0].node.Layout.N))
}

func usableNodes(statuses []nodeStatus) connect.Fleet {
	var usable connect.Fleet
	for _, status := range statuses {
		if status.isUsable() {
			usable = append(usable, status.node)
		}
	}
	return usable
}
