// Package several connects redlock with multilock and leader. redlock offers them a few
// functions here that it does not export to users.
package several

import "context"

// Core has these functions as methods. redlock sets it when it is initialised, and imports this
// package for that. So the interface of Core, which names types of redlock, stands where it is used.
var Core any

// Held is a lock or a set of locks, as Do runs a function under it.
type Held interface {
	Name() string
	Context() context.Context
	Err() error
	Reason() error
	Unlock(context.Context) error
}

// Member is a lock of a set. It does not keep the lock's handle from being collected.
type Member interface {
	Name() string
	// OnEnd has f called when the lock is over, with ErrLost, ErrReleased or ErrClosed.
	OnEnd(f func(m Member, why error))
	// Lose ends the lock as lost, unless it is over.
	Lose(why error)
	// Reason says why it was lost.
	Reason() error
}
