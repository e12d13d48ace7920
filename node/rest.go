package node

// ClientClosed reports whether the program has closed the Client, or the go-redis client of [New].
func (r *Redis) ClientClosed() bool { return r.transport.ClientClosed() }

// Rest ends the connections for requests, the goroutines and the periodic checks of the node, until its next request.
// That request calls onWake, which must neither block nor use the node. A closed client that follows Sentinel
// cannot connect again, so its connection stays.
//
// Rest returns false while a request or a probe is under way, or a release is to be repeated whose key may not have
// expired. Call it again a second later.
func (r *Redis) Rest(onWake func()) bool { return r.transport.Rest(onWake) }
