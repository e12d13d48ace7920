package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	. "github.com/quorumlock/redlock/redlock"
)

func TestLateForceUnlockSparesLaterHolders(t *testing.T) {
	type row struct {
		take way
		// stays is true if the earlier holder is still there when the request arrives.
		stays bool
	}
	rows(t, scripted(3), map[string]row{
		"writer":                        {take: trying},
		"reader":                        {take: tryReading},
		"reader beside the earlier one": {take: tryReading, stays: true},
	}, func(c *client, row row) {
		earlier := c.get(row.take)
		operator := c.client()
		operator.set(loses(node.Force, lostRequest))
		c.is(operator.ForceUnlock(background, "x"), ErrNoQuorum)
		if !row.stays {
			c.unlock(earlier)
		}
		later := c.get(row.take)
		for _, n := range operator.links {
			n.to.Send(*operator.sent(node.Force)[0].Request, func(node.Reply) {})
		}
		time.Sleep(100 * ms)
		c.ok(later.Extend(background))
		if row.stays {
			c.is(earlier.Unlock(background), ErrLost)
		}
		c.done(later)
	})
}

func TestForceUnlockEndsMoreReadersThanInspectLists(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		for range 101 {
			c.get(tryReading)
		}
		c.ok(c.ForceUnlock(background, "x"))
		c.empty()
	})
}
