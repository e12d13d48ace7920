// Package longlocks contains only tests. They exhaustively check three small models of long locks, which are locks
// whose TTL exceeds the MaxTTL (rule R19 in docs/internals/rules.md). A quarantine does not outlast such a lock, so a
// catch-up copies it to the restarted node. In addition to the terms of package fleetmodel:
//
//   - The list is a node's index of its long locks. A catch-up reads the lists of other nodes, copies their entries,
//     reads the lists again, and prunes the entries that were not in both readings.
//   - A note records the TTL of a long lock. A node that cannot get a copy stays in quarantine for that long. A plain
//     note does the same for a lock that is not listed.
//   - A tombstone records that a listed value was released.
//   - A barrier is a key that holds conflicting values after a copy. It refuses all clients.
//   - An orphan is a value that stays on the nodes after its release.
//
// The fleet model searches for two holders of one lock, and for orphans. Time advances in discrete units and states
// contain only relative times, so restarts, renewals and catch-ups need no bound. Each client acquires the lock once.
// One more client is implied: it is a violation if a majority would grant it a lock that conflicts with a holder. A
// handoff is modelled as a release followed by a grant whose value the waiter replaces, a permit as a lock, and an
// eviction as a restart that keeps the list.
//
// The fleet model has no fencing tokens and reads a list atomically. The token model adds counters and their lower
// bounds (floors), and omits expiry. The paging model shows that reading a list in pages finds the same entries as an
// atomic read, except for entries that are added or removed meanwhile.
//
// Each model has cases that must be safe, and mutations that must cause a violation. A mutation changes one rule to
// show that the rule is necessary.
//
// The models omit queues, Sentinel, clock errors, MaxTTL changes, ForceUnlock of a held lock, and the check that
// notifies a holder of a lost lock. A value that Resume has replaced counts as in use regardless of what the key holds.
package longlocks
