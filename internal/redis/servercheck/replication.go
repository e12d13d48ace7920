package servercheck

import (
	"regexp"
	"strconv"
)

const (
	// minFollowerLagSeconds is the lowest lag in INFO of a replica that follows; see lowest_lag in replicas.lua.
	minFollowerLagSeconds = -1
	// maxFollowerLagSeconds is the highest lag in INFO of a replica that follows. Replicas acknowledge once a second.
	maxFollowerLagSeconds = 2
)

// Replication is what INFO replication says about a server's place in its group.
type Replication struct {
	// IsReplica is false for a master, and for a server that hides its role.
	IsReplica bool
	// ID identifies the history of the server's data. A replica gets a new one when it is promoted.
	ID string
	// PreviousID is the ID of the master from which the server took over, or all zeros.
	PreviousID string
	// HasBacklog says that the server has had a replica, or has been one, within repl-backlog-ttl.
	HasBacklog bool
	// Replicas counts the connected replicas, and Followers those of them that are online and keep up.
	Replicas, Followers int
}

// Succeeds reports whether the server was promoted from a replica of the given master.
func (r Replication) Succeeds(master Replication) bool {
	return master.ID != "" && master.ID == r.PreviousID
}

// replicaLine matches a replica in INFO replication. A backup by redis-cli --rdb has port 0, and does not match.
var replicaLine = regexp.MustCompile(`ip=([^,]+,port=[1-9]\d*),state=(\w+),offset=\d+,lag=(-?\d+)`)

// ParseReplication reads the text of INFO replication.
func ParseReplication(info string) Replication {
	// Addresses are counted, because a replica that came back is listed twice until its old connection times out.
	replicas, followers := make(map[string]bool), make(map[string]bool)
	for _, match := range replicaLine.FindAllStringSubmatch(info, -1) {
		address, state := match[1], match[2]
		replicas[address] = true
		lag, _ := strconv.Atoi(match[3])
		if state == "online" && lag >= minFollowerLagSeconds && lag <= maxFollowerLagSeconds {
			followers[address] = true
		}
	}
	return Replication{
		IsReplica:  InfoField(info, "role") == "slave",
		ID:         InfoField(info, "master_replid"),
		PreviousID: InfoField(info, "master_replid2"),
		HasBacklog: InfoField(info, "repl_backlog_active") == "1",
		Replicas:   len(replicas),
		Followers:  len(followers),
	}
}

// Replication returns the server's place in its group.
func (d Description) Replication() Replication { return ParseReplication(d.replicationInfo) }

// UsesMemoryForReplication reports whether the text of INFO memory shows a replication backlog.
func UsesMemoryForReplication(memoryInfo string) bool {
	size := InfoField(memoryInfo, "mem_replication_backlog")
	return size != "" && size != "0"
}
