package redlock

import (
	"strings"

	"github.com/quorumlock/redlock/internal/redis/address"
)

// SplitNodes splits a string into a list of addresses for [Open]. The redlock command uses it to parse REDLOCK_NODES:
//
//	locker, err := redlock.Open(redlock.SplitNodes(os.Getenv("REDLOCK_NODES")), options...)
//
// Addresses can be separated by commas, semicolons, whitespace or newlines, or given as a JSON array with one address
// per string. Quotes around addresses, square brackets around the list and a byte order mark are removed. A comma is
// not treated as a separator inside a password, between the hosts of a Sentinel or cluster URL, or between the options
// of a connection string.
//
// SplitNodes does not validate its input. Open returns an error for an invalid address, an empty list, or an empty
// element such as an unset variable leaves between two commas. Blank lines and one trailing comma are ignored.
// Comments are not removed. A text of more than 1 MiB is returned as a single element, which Open rejects.
func SplitNodes(text string) []string { return address.Split(strings.Clone(text)) }
