package protocol

import (
	"math"
	"regexp"
	"strconv"
	"time"
)

// EpochRecord is a node's epoch: the record of its membership in a fleet, stored on the node. This type
// serves only for reports to operators. Whether the node votes is decided by vote.lua.
type EpochRecord struct {
	// Identity is the node's master_replid when the epoch was written. The epoch is invalid if the node
	// has a different one now.
	Identity string
	// MaxTTL is the longest TTL that a quarantine covers. Longer locks are copied from the other nodes.
	MaxTTL time.Duration
	// N is the number of nodes in the fleet.
	N int
	// Admitted is the start of the quarantine, on the node's clock.
	Admitted time.Time
	// Quarantine is the length of the quarantine.
	Quarantine time.Duration
	// CaughtUp says that the node has been given a lower bound for its fencing tokens (the token floor).
	// Without one the node does not vote, even after its quarantine.
	CaughtUp bool
	// Groups is the number of fleets over which the names are spread, and Group is the number of this one. Without
	// groups they are 1 and 0.
	Groups, Group int
}

var epochPattern = regexp.MustCompile(
	`^(?P<identity>[0-9a-f]+)\|(?P<maxTTL>\d+)\|(?P<n>\d+)\|(?P<admitted>\d+)\|(?P<quarantine>\d+)\|(?P<floor>\d*)$`)

// ParseEpoch reads the value of a node's epoch key. ok is false if the text is no such value.
func ParseEpoch(text string) (record EpochRecord, ok bool) {
	match := epochPattern.FindStringSubmatch(text)
	if match == nil {
		return EpochRecord{}, false
	}
	field := func(name string) string { return match[epochPattern.SubexpIndex(name)] }
	inRange := true
	number := func(name string) int64 {
		n, err := strconv.ParseInt(field(name), 10, 64)
		if err != nil || n > math.MaxInt64/int64(time.Millisecond) {
			inRange = false
		}
		return n
	}
	layout := ParseLayoutCode(int(number("n")))
	record = EpochRecord{
		Identity:   field("identity"),
		MaxTTL:     time.Duration(number("maxTTL")) * time.Millisecond,
		N:          layout.N,
		Admitted:   time.UnixMilli(number("admitted")),
		Quarantine: time.Duration(number("quarantine")) * time.Millisecond,
		CaughtUp:   field("floor") != "",
		Groups:     layout.Groups,
		Group:      layout.Group,
	}
	if !inRange {
		return EpochRecord{}, false
	}
	return record, true
}

// Left returns how much of the quarantine remains at the time now, on the node's clock.
func (e EpochRecord) Left(now time.Time) time.Duration {
	return max(0, e.Admitted.Add(e.Quarantine).Sub(now))
}
