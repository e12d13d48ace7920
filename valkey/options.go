// Code generated from ../rueidis/options.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"strings"

	"github.com/valkey-io/valkey-go"
)

// dedicatedOption returns the application's option without the features that violate the node.Conn contract: one
// ordered connection to one server, on which nothing is sent twice.
func dedicatedOption(o valkey.ClientOption) valkey.ClientOption {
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
	o.ClientTrackingOptions = nil
	o.DisableCache = true
	o.AlwaysRESP2 = true
	// CLIENT SETINFO needs a permission that few users have.
	o.ClientSetInfo = valkey.DisableClientSetInfo
	return o
}

// cloneStrings returns o with copies of the strings that a client uses, since the caller may reuse their memory.
func cloneStrings(o valkey.ClientOption) valkey.ClientOption {
	addresses := make([]string, len(o.InitAddress))
	for i, address := range o.InitAddress {
		addresses[i] = strings.Clone(address)
	}
	o.InitAddress = addresses
	o.Username = strings.Clone(o.Username)
	o.Password = strings.Clone(o.Password)
	o.ClientName = strings.Clone(o.ClientName)
	o.Sentinel.MasterSet = strings.Clone(o.Sentinel.MasterSet)
	o.Sentinel.Username = strings.Clone(o.Sentinel.Username)
	o.Sentinel.Password = strings.Clone(o.Sentinel.Password)
	o.Sentinel.ClientName = strings.Clone(o.Sentinel.ClientName)
	return o
}
