package node

import "time"

// NewFor reports whether the fleet looks new to the nodes that share the Peers: each of them has answered, none voted
// when it first did, and none has lost its vote since. age is the time since the last of those first answers. A fleet
// that had lost all its data before then looks new too.
func (r *Redis) NewFor() (age time.Duration, isNew bool) { return r.transport.NewFor() }
