package connect

import (
	"errors"

	"github.com/quorumlock/redlock/redlock"
)

// WithoutAddress returns the cause inside a NodeError, for output that names the node elsewhere.
// Any other error is returned unchanged.
func WithoutAddress(err error) error {
	if nodeErr, ok := errors.AsType[*redlock.NodeError](err); ok {
		return nodeErr.Err
	}
	return err
}

// AllNodeErrors returns every NodeError that err wraps, whereas errors.As finds only the first.
func AllNodeErrors(err error) []*redlock.NodeError {
	switch err := err.(type) {
	case *redlock.NodeError:
		return []*redlock.NodeError{err}
	case interface{ Unwrap() error }:
		return AllNodeErrors(err.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*redlock.NodeError
		for _, cause := range err.Unwrap() {
			all = append(all, AllNodeErrors(cause)...)
		}
		return all
	}
	return nil
}
