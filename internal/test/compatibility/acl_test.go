package compatibility_test

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// These are the ACL rules from the manual of a release. Operators have copied them, so do not update them when the
// manual changes.
const (
	// allowedPrefix is the prefix of the lock names that the rules allow.
	allowedPrefix     = "lock:"
	commonPermissions = "on >secret +info +eval +evalsha +set +get +del +pttl +pexpire +time " +
		"+zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan "
	masterPermissions  = commonPermissions + "~lock:* ~redlock:* &redlock:* +publish +subscribe"
	clusterPermissions = commonPermissions + "~{redlock:*}lock:* ~{redlock:*}redlock:* &{redlock:* " +
		"+spublish +ssubscribe +cluster|slots +cluster|nodes +config|get"
)

var topologiesWithACL = []topology{threeMasters.withUser(masterPermissions), clusterVoters.withUser(clusterPermissions)}

// withUser returns a topology whose clients authenticate as a user with only the given permissions.
func (topo topology) withUser(permissions string) topology {
	deploy := func(t *testing.T) deployment {
		d := topo.deploy(t)
		for _, server := range d.servers {
			require.NoError(t, server.Client().ACLSetUser(t.Context(), "locks", strings.Fields(permissions)...).Err())
		}
		for i, url := range d.urls {
			d.urls[i] = strings.Replace(url, "://", "://locks:secret@", 1)
		}
		return d
	}
	return topology{name: topo.name, since: topo.since, deploy: deploy}
}
