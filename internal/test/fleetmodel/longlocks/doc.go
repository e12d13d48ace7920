// Package longlocks has only tests. They visit every state of three small models of long locks (R19).
//
// The model of a fleet looks for two holders of one name, and for ghosts: values that stay on nodes
// after their release. Time passes in units, and no state has an absolute time, so restarts, renewals
// and catch-ups need no bound. Each client takes the name once. One more client is implied: it is a
// fault if a majority would grant it the name against a holder. A hand-over is a release, and a grant
// whose value the waiter replaces. A permit is a lock, and an eviction is a restart that keeps the list.
//
// That model has no tokens, and reads a list in one step. The model of tokens adds the counters and
// floors, and leaves out expiry. The model of paging shows that reading a list in pages finds all that
// one step would, except for entries that come or go meanwhile.
//
// Each model has cases that must hold, and drafts that must break. A draft changes one rule, to show
// that the rule is needed. A limit is a case that breaks although all rules are kept.
//
// Left out are queues, Sentinel, wrong clocks, changes of MaxTTL, a ForceUnlock of a held lock, and the check that
// tells a holder of a loss. A value that a Resume has replaced counts as in use whatever the key holds.
package longlocks
