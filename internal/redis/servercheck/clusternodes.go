package servercheck

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// ClusterMember is one line of CLUSTER NODES: a server of a Redis Cluster, as the server that was asked sees it.
type ClusterMember struct {
	driver.Member
	// MasterID is empty unless the member is a replica.
	MasterID string
	// LastPong is when the member last answered the server that was asked, by that server's clock.
	LastPong time.Time

	flags []string
	// slots has the member's hash slots, each as "7", "7-9", "[7->-ID]" or "[7-<-ID]".
	slots []string
}

// ParseClusterNodes reads the result of CLUSTER NODES. It skips lines that it cannot read.
func ParseClusterNodes(text string) []ClusterMember {
	// These are the positions of the fields in a line. The hash slots come last.
	const id, addr, flags, masterID, lastPong, firstSlot = 0, 1, 2, 3, 5, 8
	var members []ClusterMember
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < firstSlot {
			continue
		}
		// The form is ip:port@busport[,hostname[,more]].
		clientAddr, afterAddr, _ := strings.Cut(fields[addr], "@")
		_, afterBusPort, _ := strings.Cut(afterAddr, ",")
		hostname, _, _ := strings.Cut(afterBusPort, ",")
		pongMillis, _ := strconv.ParseInt(fields[lastPong], 10, 64)
		members = append(members, ClusterMember{
			Member:   driver.Member{ID: fields[id], Addr: clientAddr, Hostname: hostname},
			MasterID: strings.TrimPrefix(fields[masterID], "-"),
			LastPong: time.UnixMilli(pongMillis),
			flags:    strings.Split(fields[flags], ","),
			slots:    fields[firstSlot:],
		})
	}
	return members
}

// IsMyself reports whether the member is the server that was asked.
func (m ClusterMember) IsMyself() bool { return slices.Contains(m.flags, "myself") }

// HasFailed reports whether the member is taken to be down, by the cluster or by the server that was asked.
func (m ClusterMember) HasFailed() bool {
	return slices.Contains(m.flags, "fail") || slices.Contains(m.flags, "fail?")
}

// ServesSlots reports whether the member is a master with a hash slot. Only those count when a cluster decides.
func (m ClusterMember) ServesSlots() bool {
	return slices.ContainsFunc(m.slots, func(entry string) bool { return !strings.HasPrefix(entry, "[") })
}

// HasSlot reports whether the member is the master of a hash slot. A slot that is being moved stays with its
// old master until the move is finished.
func (m ClusterMember) HasSlot(slot int) bool {
	for first, last := range m.slotRanges {
		if first <= slot && slot <= last {
			return true
		}
	}
	return false
}

// slotCount returns the number of hash slots of which the member is the master.
func (m ClusterMember) slotCount() int {
	count := 0
	for first, last := range m.slotRanges {
		count += last - first + 1
	}
	return count
}

// slotRanges yields the first and the last hash slot of each range of which the member is the master.
func (m ClusterMember) slotRanges(yield func(first, last int) bool) {
	for _, entry := range m.slots {
		firstText, lastText, isRange := strings.Cut(entry, "-")
		if !isRange {
			lastText = firstText
		}
		first, firstErr := strconv.Atoi(firstText)
		last, lastErr := strconv.Atoi(lastText)
		if firstErr == nil && lastErr == nil && !yield(first, last) {
			return
		}
	}
}

// IsGivingAway reports whether the member is moving a hash slot to another master. Only the member itself tells.
func (m ClusterMember) IsGivingAway(slot int) bool {
	prefix := "[" + strconv.Itoa(slot) + "->-"
	return slices.ContainsFunc(m.slots, func(entry string) bool { return strings.HasPrefix(entry, prefix) })
}
