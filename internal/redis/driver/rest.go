package driver

// Borrower is a Client that gets its connections from a client of the application.
type Borrower interface {
	// LenderClosed reports whether the application has closed that client. It must not block.
	LenderClosed() bool
}

// IdleDropper is a Client that keeps connections or goroutines between requests.
type IdleDropper interface {
	// DropIdle ends those that are not in use. The Client makes new ones when it needs them.
	DropIdle()
}
