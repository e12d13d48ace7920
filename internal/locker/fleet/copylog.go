package fleet

import (
	"context"
	"errors"
	"time"
)

const (
	longLocksNotCopied = "redlock: failed to copy locks whose TTL exceeds MaxTTL to a node; " +
		"the node will not vote until a retry succeeds or the locks expire"
	holdsNotRestored = "redlock: failed to restore minimum holds on a node; they end early if a majority of the nodes lack them"

	// copyWarningInterval is the shortest time between two equal warnings about one node. A failed copy is retried about
	// once a second.
	copyWarningInterval = 10 * time.Minute
)

// copyWarning identifies the warnings that count as equal.
type copyWarning struct {
	node    int
	message string
}

// warnOfFailedCopy logs that a copy to node i has returned err, unless that is part of normal operation: another client
// is making the copy, a placeholder's MinHold has ended, or the Locker is closing.
func (a *Admin) warnOfFailedCopy(i int, message string, err error) {
	isNormal := err == nil || errors.Is(err, errCopyRefused) || errors.Is(err, errPlaceholderContested)
	if isNormal || a.group.CheckOpen(context.Background()) != nil {
		return
	}
	warning := copyWarning{node: i, message: message}
	if loggedAt, wasLogged := a.loggedAtByWarning.Load(warning); wasLogged && time.Since(loggedAt.(time.Time)) < copyWarningInterval {
		return
	}
	a.loggedAtByWarning.Store(warning, time.Now())
	a.group.Settings.Events.Logger.Warn(message, "node", a.group.Nodes[i].Addr(), "error", err)
}
