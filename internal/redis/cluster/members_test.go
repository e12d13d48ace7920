package cluster

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// A member that CLUSTER SLOTS has listed is reached at the listed address. Any other member is reached by its hostname
// only if the master is too. An empty or loopback host is replaced with the master's.
func TestAddressOfAMember(t *testing.T) {
	for _, c := range []struct {
		master string
		member driver.Member
		want   string
	}{
		{"10.0.0.1:1", driver.Member{ID: "listed", Addr: "10.0.0.2:2"}, "as-listed:2"},
		{"10.0.0.1:1", driver.Member{ID: "new", Addr: "10.0.0.3:3", Hostname: "new.example"}, "10.0.0.3:3"},
		{"master.example:1", driver.Member{ID: "new", Addr: "10.0.0.3:3", Hostname: "new.example"}, "new.example:3"},
		{"master.example:1", driver.Member{ID: "new", Addr: "10.0.0.3:3"}, "10.0.0.3:3"},
		{"10.0.0.1:1", driver.Member{ID: "new", Addr: "127.0.0.1:3"}, "10.0.0.1:3"},
		{"10.0.0.1:1", driver.Member{ID: "new", Addr: "no-port"}, "no-port"},
		{"10.0.0.1:1", driver.Member{ID: "new", Addr: ":3"}, "10.0.0.1:3"},
		{"10.0.0.1:1", driver.Member{Addr: "10.0.0.3:3"}, "10.0.0.3:3"},
		{"[fd00::1]:1", driver.Member{ID: "new", Addr: "fd00::3:3"}, "[fd00::3]:3"},
	} {
		l := &locator{master: c.master, members: []redis.ClusterNode{{ID: "listed", Addr: "as-listed:2"}, {Addr: "without-id:4"}}}
		if got := l.addrOf(c.member); got != c.want {
			t.Errorf("%+v with master %s: %s, want %s", c.member, c.master, got, c.want)
		}
	}
}
