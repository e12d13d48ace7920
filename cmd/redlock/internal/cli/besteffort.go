package cli

import (
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

const (
	// BestEffortRisks describes the guarantees that --best-effort gives up.
	BestEffortRisks = "a restart, failover or eviction can give the same lock to two clients, and there are no fencing tokens"
	// BestEffortAdvice is the library's suggestion to use best effort, reworded for the command line.
	BestEffortAdvice = "if your locks only prevent duplicate work, you can use this server with --best-effort; in that mode, " + BestEffortRisks
	// BestEffortAdviceForClusterMember applies to the URL of a single cluster member, which stores only some locks.
	BestEffortAdviceForClusterMember = "if your locks only prevent duplicate work, " +
		"you can use --best-effort with the URL of the whole cluster; in that mode, " + BestEffortRisks
)

// CutBestEffortAdvice removes the library's advice to use best effort from a message, and reports whether it was there.
// The library repeats the advice for each node, and refers to a Go option instead of the flag.
func CutBestEffortAdvice(message string) (rest string, found bool) {
	rest = strings.ReplaceAll(message, "; "+nodeerror.BestEffortAdviceForClusterMember, "")
	rest = strings.ReplaceAll(rest, "; "+nodeerror.BestEffortAdvice, "")
	return rest, rest != message
}
