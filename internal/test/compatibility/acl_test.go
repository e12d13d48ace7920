package compatibility_test

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// These are the ACL lines in the manual of 3376dd3c. Operators have copied them, so they must not follow later manuals.
const (
	// allowedPrefix begins the names that the lines allow.
	allowedPrefix = "lock:"
	commonRights  = "on >secret +info +eval +evalsha +set +get +del +pttl +pexpire +time " +
		"+zadd +zscore +zrevrange +zrangebyscore +zrem +exists +scan "
	masterRights  = commonRights + "~lock:* ~redlock:* &redlock:* +publish +subscribe"
	clusterRights = commonRights + "~{redlock:*}lock:* ~{redlock:*}redlock:* &{redlock:* " +
		"+spublish +ssubscribe +cluster|slots +cluster|nodes +config|get"
)

var layoutsWithACL = []layout{threeMasters.withUser(masterRights), clusterVoters.withUser(clusterRights)}

// withUser returns a layout whose clients log in as a user who has only these rights.
func (l layout) withUser(rights string) layout {
	deploy := func(t *testing.T) deployment {
		d := l.deploy(t)
		for _, server := range d.servers {
			require.NoError(t, server.Client().ACLSetUser(t.Context(), "locks", strings.Fields(rights)...).Err())
		}
		for i, url := range d.urls {
			d.urls[i] = strings.Replace(url, "://", "://locks:secret@", 1)
		}
		return d
	}
	return layout{name: l.name, since: l.since, deploy: deploy}
}
