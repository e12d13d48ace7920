package redlock

import (
	"strings"

	"github.com/quorumlock/redlock/internal/redis/address"
)

// SplitNodes returns the addresses in a text, for [Open]. The redlock command reads REDLOCK_NODES with it:
//
//	locker, err := redlock.Open(redlock.SplitNodes(os.Getenv("REDLOCK_NODES")))
//
// Commas, semicolons, blanks or line ends separate the addresses. Quotes around them, square brackets around
// the list and a byte-order mark are dropped. A comma stays if it is in a password, between the hosts of a
// Sentinel or cluster URL, or between the options of a connection string. The text may also be a JSON array of
// strings, with one address in each. SplitNodes checks nothing: Open reports a wrong address, and also an empty list.
func SplitNodes(text string) []string { return address.Split(strings.Clone(text)) }
