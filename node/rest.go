package node

// Borrower is a Client that gets its connections from a client of the program, the lender. A Locker that holds nothing
// drops its connection once the lender is closed.
type Borrower interface {
	Client
	// LenderClosed reports whether the program has closed the lender. It must not block. Unlike Closed, it fails no
	// request, so a connection that outlives the lender goes on renewing the locks that are held.
	LenderClosed() bool
}

// ClientClosed reports whether the program has closed the Client, or the lender of a [Borrower].
func (r *Redis) ClientClosed() bool { return r.transport.ClientClosed() }

// Rest ends the connections for requests, the goroutines and the periodic checks of the node, until its next request.
// That request calls onWake, which must neither block nor use the node.
//
// Rest returns false while a request or a probe is under way, or a release is to be repeated whose key may not have
// expired. Call it again a second later.
func (r *Redis) Rest(onWake func()) bool { return r.transport.Rest(onWake) }
