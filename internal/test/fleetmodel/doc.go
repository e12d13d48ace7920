// Package fleetmodel provides [Search], an exhaustive model checker for small fleets. The package's tests visit every
// state of a fleet whose MaxTTL or node list changes, and check that a lock never has two holders (rules R9 and R12 in
// docs/internals/rules.md).
//
// The models use these terms from the rules:
//
//   - A round is one attempt to collect a majority of votes for an acquisition or a renewal.
//   - An epoch is the record in which a node stores its MaxTTL and the state of its quarantine.
//   - A catch-up ends a quarantine: a client reads the other nodes, updates the restarted node, and lets it vote.
//
// Time advances in discrete units, and states contain only relative times. The state space is therefore finite, without
// any bound on time or on the number of locks, restarts and MaxTTL changes.
//
// The model omits fencing tokens, readers, queues, Sentinel, clock errors, and requests that arrive after their lock
// was released or has expired.
package fleetmodel
