package redlock_test

import (
	"testing"

	"github.com/quorumlock/redlock/redlock"
)

// A renewal that becomes due during a Downgrade is not sent: it would ask for the value that the
// Downgrade is replacing.
func TestNoRenewalDuringADowngrade(t *testing.T) {
	modelNodes(3).run(t, func(c *client) {
		lock := c.mustHoldOnAllNodes()
		c.sleepUntil(renewalInterval - 120*ms)
		c.setLinks(latency(100*ms, 100*ms))
		c.assertNoError(lock.Downgrade(background))
		c.assertEqual("renewals", c.renewalTimes(), "[]")
		c.unlockAndAssertClean(lock)
	})
}

// With WithRevocation, all locks are checked when a majority of the subscriptions is up again. One
// subscription that returns while the majority has worked throughout causes no such check.
func TestSubscriptionBeyondTheMajorityCausesNoRenewal(t *testing.T) {
	embeddedNodes(3, redlock.WithRevocation()).run(t, func(c *client) {
		lock := c.mustHoldOnAllNodes()
		c.sleepUntil(500 * ms)
		renewalsBefore := len(c.renewalTimes())
		c.embedded.Node(2).ResetConnections()
		c.sleepUntil(renewalInterval - 500*ms)
		c.assertEqual("renewals", len(c.renewalTimes())-renewalsBefore, 0)
		c.unlockAndAssertClean(lock)
	})
}
