package redlock_test

import (
	"testing"

	"github.com/quorumlock/redlock/redlock"
)

// A renewal that becomes due during a Downgrade is not sent: it would ask for the value that the
// Downgrade is replacing.
func TestNoRenewalDuringADowngrade(t *testing.T) {
	modelled(3).play(t, func(c *client) {
		k := c.hold()
		c.at(third - 120*ms)
		c.set(takes(100*ms, 100*ms))
		c.ok(k.Downgrade(background))
		c.same("renewals", c.renewals(), "[]")
		c.done(k)
	})
}

// With WithRevocation, all locks are checked when a majority of the subscriptions is up again. One
// subscription that returns while the majority has worked throughout causes no such check.
func TestSubscriptionBeyondTheMajorityCausesNoRenewal(t *testing.T) {
	scripted(3, redlock.WithRevocation()).play(t, func(c *client) {
		k := c.hold()
		c.at(500 * ms)
		renewalsBefore := len(c.renewals())
		c.embedded.Node(2).ResetConnections()
		c.at(third - 500*ms)
		c.same("renewals", len(c.renewals())-renewalsBefore, 0)
		c.done(k)
	})
}
