package forceunlock

import (
	"slices"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
)

// foreignValueError matches ErrHeld, but has its own text, because application data is not held by anyone.
type foreignValueError struct{}

func (foreignValueError) Error() string {
	return "redlock: cannot delete a value that this library did not write"
}

func (foreignValueError) Unwrap() error { return errs.ErrHeld }

// explainForeignValues addresses both an application and the user of the command. It must not quote a value, which may
// be application data.
func explainForeignValues(name string, foreignNodes int, tally broadcast.Tally) error {
	err := tally.Explain(foreignValueError{},
		"found on %d of %d nodes; check the key prefix (--prefix), or pass another library's value to Release (--value)",
		foreignNodes, len(tally.Votes))
	return errs.Named(err, errs.Lock, name)
}

// ForeignValueError returns an ErrHeld if ReadHolders has found a value that this library did not write.
func (o *Operation) ForeignValueError() error {
	for _, t := range o.targets {
		if t.foreignErr != nil {
			return t.foreignErr
		}
	}
	return nil
}

// WrongKeyError is ForeignValueError if ReadHolders has found no value of this library. The caller has then probably
// omitted the key prefix, and success would hide that the real lock is still held.
func (o *Operation) WrongKeyError() error {
	hasOwnValue := func(t *target) bool { return t.firstReading != nil && len(t.firstReading.nodesByValue) > 0 }
	if slices.ContainsFunc(o.targets, hasOwnValue) {
		return nil
	}
	return o.ForeignValueError()
}

// BlockedError returns an ErrHeld if foreign values keep DeleteHolders from freeing a lock on a majority of the nodes.
func (o *Operation) BlockedError() error {
	for _, t := range o.targets {
		if t.isBlocked {
			return t.foreignErr
		}
	}
	return nil
}
