package protocol

import (
	"math"
	"regexp"
	"strconv"
	"time"
)

// EpochRecord is a node's epoch, the fleet membership record stored on the node. This type is for diagnostics only. The
// server-side script check-vote.lua determines whether the node votes.
type EpochRecord struct {
	// Identity is the node's master_replid at the time the epoch was written. The epoch is invalid if the master_replid
	// has since changed.
	Identity string
	// MaxTTL is the longest TTL that a quarantine covers. Locks with a longer TTL are copied from the other nodes.
	MaxTTL time.Duration
	// N is the number of nodes in the fleet.
	N int
	// Admitted is the start of the quarantine, on the node's clock.
	Admitted time.Time
	// Quarantine is the length of the quarantine.
	Quarantine time.Duration
	// CaughtUp indicates that the node has received a lower bound for its fencing tokens (the token floor). Until then,
	// the node does not vote, even if its quarantine has elapsed.
	CaughtUp bool
	// Groups is the number of fleets that lock names are sharded across, and Group is the index of this fleet. If
	// groups are not used, Groups is 1 and Group is 0.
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

// Left returns the quarantine time remaining at now, which is a time on the node's clock.
func (e EpochRecord) Left(now time.Time) time.Duration {
	return max(0, e.Admitted.Add(e.Quarantine).Sub(now))
}
