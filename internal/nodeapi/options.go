package nodeapi

import (
	"time"

	"github.com/quorumlock/redlock/internal/nodeapi/peers"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Options configure a Node. The callbacks must not block.
type Options struct {
	// Timeout is how long the node may be silent while a request waits.
	Timeout time.Duration
	// StallTimeout, if above Timeout, is how long the node may be silent while a request with a protocol.StallTimeout
	// waits.
	StallTimeout time.Duration
	// Rules decide when the node votes.
	protocol.Rules
	// Peers, if set, is shared by the nodes of one fleet.
	Peers *peers.Group
	// OnStatusChange, if set, is called with the reason when the node stops voting, and with nil
	// when it votes again.
	OnStatusChange func(addr string, err error)
	// OnNeedsCatchUp, if set, is called when a node in quarantine must catch up with the other nodes.
	OnNeedsCatchUp func()
	// OnMajorityMissing, if set, is called while the node does not vote, and the nodes that do are no majority.
	OnMajorityMissing func()
	// OnNewEpoch, if set, is called when the node is found to vote under another epoch than before.
	OnNewEpoch func()
	// OnEvictionPolicy, if set, is called when the server is found to have an eviction policy.
	OnEvictionPolicy func(addr string, err error)
	// OnReplicas, if set, is called once if a master with replicas is found behind a plain address, and once more if
	// the client later turns out to be unable to follow a failover.
	OnReplicas func(addr string, err error)
	// OnMiniredis, if set, is called for each connection on which the restart guard is left out.
	OnMiniredis func(addr string)
	// OnReleasedLate, if set, is called when the node confirms a release whose sender has been told that it failed.
	OnReleasedLate func(value string)
	// OnReleaseAbandoned, if set, is called when a release is given up although the node may have its value.
	OnReleaseAbandoned func(release protocol.Request, err error)
	// IsOwnerReady, if set, delays the periodic checks until it returns true. Until then, only a request can trigger a
	// callback.
	IsOwnerReady func() bool
	// Name is the name of the node in errors. The default is the client's address.
	Name string
	// Number, if set, is a part of the default name, because a Sentinel client or a wrapped client shows no address.
	Number int
}
