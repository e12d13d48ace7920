package cli

import (
	"strings"

	"github.com/quorumlock/redlock/internal/nodeerror"
)

const (
	// BestEffortPrice says what --best-effort gives up.
	BestEffortPrice = "a restart, failover or eviction can give the same lock to two clients, and there are no fencing tokens"
	// BestEffortAdvice is the advice of the library in the words of the command.
	BestEffortAdvice = "if your locks only prevent duplicate work, you can use this server with --best-effort; in that mode, " + BestEffortPrice
	// BestEffortAdviceForClusterMember is for the URL of one server of a cluster, which has only some of the names.
	BestEffortAdviceForClusterMember = "if your locks only prevent duplicate work, " +
		"you can use --best-effort with the URL of the whole cluster; in that mode, " + BestEffortPrice
)

// CutBestEffortAdvice removes the library's advice to use best effort from a message, and reports whether it was there.
// The library gives that advice once for each node, and names an option of Go.
func CutBestEffortAdvice(message string) (rest string, found bool) {
	rest = strings.ReplaceAll(message, "; "+nodeerror.BestEffortAdviceForClusterMember, "")
	rest = strings.ReplaceAll(rest, "; "+nodeerror.BestEffortAdvice, "")
	return rest, rest != message
}
