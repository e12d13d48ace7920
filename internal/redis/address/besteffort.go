package address

import (
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

var errVotersWithBestEffort = errors.New("best-effort mode treats a cluster as a single node and uses lock names " +
	"directly as keys: remove the voters, slot and groups options")

// IsBestEffort reports whether the result of [ParseList] has the option guard=best-effort.
func IsBestEffort(addresses []*Address) bool {
	return len(addresses) > 0 && addresses[0].Guard == GuardBestEffort
}

// SetBestEffort gives each address the option guard=best-effort, in place of any other guard. It returns the faults of
// those that cannot have it.
func SetBestEffort(addresses []*Address) (faults []error) {
	for i, a := range addresses {
		a.Guard = GuardBestEffort
		if err := a.checkBestEffort(); err != nil {
			faults = append(faults, fmt.Errorf("node %d: %s: %w", i+1, a.origin, err))
		}
	}
	return faults
}

// checkBestEffort returns an error if a best-effort address has an option that chooses hash slots.
func (a *Address) checkBestEffort() error {
	choosesSlots := a.HashSlot != nil || a.Topology == Cluster && (a.voters != 0 || a.Groups > 1)
	if a.Guard == GuardBestEffort && choosesSlots {
		return errVotersWithBestEffort
	}
	return nil
}

// IsWholeCluster reports whether the address is that of a cluster which is one node, as with best effort. Its client comes
// from [Address.NewClusterClient].
func (a *Address) IsWholeCluster() bool { return a.Topology == Cluster && a.Guard == GuardBestEffort }

// NewClusterClient returns a client for all keys of the cluster at this address. timeout is the node timeout.
func (a *Address) NewClusterClient(timeout time.Duration) *redis.ClusterClient {
	dialTimeout := a.lockerDialTimeout(timeout)
	servers := a.cluster(dialTimeout, dialTimeout)
	return redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: a.endpoints,
		NewClient: func(options *redis.Options) *redis.Client {
			client := servers.NewClient(options.Addr)
			client.Options().Dialer = withCloseOnFailure(client.Options().Dialer)
			return client
		},
		// A request sets its own deadline, which is later than the node timeout while it waits out a stall.
		ContextTimeoutEnabled: true,
		ReadTimeout:           dialTimeout,
		Protocol:              2,
	})
}
