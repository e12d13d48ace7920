package node

import "time"

// ExpectedLag returns by how much the node's quarantine is likely to be prolonged for an old master. That is the
// [Redis.FailoverLag], or 0 for a hash slot of a Redis Cluster whose roll call is expected to end the lag. It serves
// messages, and promises nothing.
func (r *Redis) ExpectedLag() time.Duration { return r.transport.ExpectedLag() }
