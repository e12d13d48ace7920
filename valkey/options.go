// Code generated from ../rueidis/options.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"slices"

	"github.com/valkey-io/valkey-go"
)

// dedicatedOption returns the program's option without the features that break the promise of a node.Conn: one
// ordered connection to one server, on which nothing is sent twice.
func dedicatedOption(o valkey.ClientOption) valkey.ClientOption {
	o.InitAddress = slices.Clone(o.InitAddress)
	o.ShuffleInit = false // The client orders the Sentinels itself.
	o.ForceSingleClient = o.Sentinel.MasterSet == ""

	// These would send requests to other servers than the one that the node has checked.
	o.Standalone = valkey.StandaloneOption{}
	o.SendToReplicas = nil
	o.ReplicaOnly = false
	o.Sentinel.TopologyRefreshInterval = 0

	// These would send requests over further connections, where they could overtake each other.
	o.PipelineMultiplex = -1
	o.DisableAutoPipelining = false
	o.BlockingPipeline = -1
	o.ConnLifetime = 0

	// An acquire that is sent again could overtake its release.
	o.DisableRetry = true

	// These could hold a pipeline back, while Unlock waits for its write.
	o.MaxFlushDelay = 0
	o.RingScaleEachConn = valkey.DefaultRingScale

	o.OnInvalidations = nil
	o.DisableCache = true
	o.AlwaysRESP2 = true
	// CLIENT SETINFO needs a permission that few users have.
	o.ClientSetInfo = valkey.DisableClientSetInfo
	return o
}
