// Package forceunlock deletes locks that other clients hold. It implements ForceUnlock and "redlock unlock".
//
// An [Operation] first reads the holders of all its locks, and then deletes only those holders' values (R5). A lock can
// pass to the next waiter at any time, and deleting that waiter's value would give the lock two live holders. The
// steps are separate methods so that the command can ask for confirmation in between.
//
// A lock's name may be the key of an application's record, so an Operation deletes only values that this library wrote.
package forceunlock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
)

// batchSize is the number of locks that are read or deleted concurrently. It is large enough to fill pipelines, and
// small enough not to delay the Locker's renewals.
const batchSize = 100

// Operation is one forced unlock of a lock, or of all permits of a semaphore. It is not safe for concurrent use.
type Operation struct {
	targets []*target
}

// New prepares a forced unlock of the named locks. It sends no request.
func New(group *broadcast.Group, names ...string) *Operation {
	o := &Operation{}
	for _, name := range names {
		o.targets = append(o.targets, &target{group: group, name: name})
	}
	return o
}

// Run reads the holders and deletes them. If some locks cannot be read, it still deletes those that it has read.
func (o *Operation) Run(ctx context.Context) error {
	readErr := o.ReadHolders(ctx)
	deleteErr := o.DeleteHolders(ctx)
	return cmp.Or(readErr, deleteErr, o.WrongKeyError(), o.BlockedError())
}

// ReadHolders records the current holders, and returns the first error. Calling it again retries only the locks that
// have not been read.
func (o *Operation) ReadHolders(ctx context.Context) error {
	return o.forEachTarget(ctx, (*target).readHolders)
}

// Holders returns the sorted values that ReadHolders has recorded for the lock at this position in the arguments of New.
func (o *Operation) Holders(position int) []string {
	first := o.targets[position].firstReading
	if first == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(first.nodesByValue))
}

// DeleteHolders deletes the holders that ReadHolders has recorded, and returns the first error.
func (o *Operation) DeleteHolders(ctx context.Context) error {
	return o.forEachTarget(ctx, (*target).deleteHolders)
}

// Deleted reports whether any node has deleted a holder of the lock at this position in the arguments of New.
func (o *Operation) Deleted(position int) bool { return o.targets[position].deleted }

// forEachTarget runs a step on all targets, and returns the first error. It stops when a whole batch fails, because the
// nodes are then unavailable, and each further batch could cost a timeout.
func (o *Operation) forEachTarget(ctx context.Context, step func(*target, context.Context) error) error {
	var firstErr error
	for batch := range slices.Chunk(o.targets, batchSize) {
		results := make([]error, len(batch))
		var steps sync.WaitGroup
		for i, t := range batch {
			steps.Go(func() { results[i] = step(t, ctx) })
		}
		steps.Wait()
		if firstErr == nil {
			firstErr = cmp.Or(results...)
		}
		anySucceeded := slices.Contains(results, nil)
		if !anySucceeded {
			break
		}
	}
	return firstErr
}
