package nodeerror

import (
	"fmt"
	"strings"
)

// BestEffortAdvice is the second way out of an error that a Locker with WithBestEffort would not get. It follows the
// setting that makes the server safe.
const BestEffortAdvice = "alternatively, if locks only prevent duplicate work, " +
	"use WithBestEffort or ?guard=best-effort: in that mode a restart, " +
	"failover or eviction can give the same lock to two clients, and there are no fencing tokens"

// UnsafeServer returns the ErrConfig for a server on which the restart guard or tokens cannot work. It names both
// ways out: remedy, which makes the server safe, and best effort.
func UnsafeServer(fault, remedy string) error {
	return fmt.Errorf("%w: %s: %s; %s", ErrConfig, fault, remedy, BestEffortAdvice)
}

// InHandshake marks the error of a handshake if it is about a right that only the restart guard or tokens need.
// [Explain] then names best effort too. Any other error is returned unchanged.
func InHandshake(err error) error {
	isDenied := lookUpServerError(err).advice == permissionsAdvice
	if isDenied && !strings.Contains(err.Error(), "'eval") {
		return deniedInHandshake{error: err}
	}
	return err
}

type deniedInHandshake struct{ error }

func (d deniedInHandshake) Unwrap() error { return d.error }
