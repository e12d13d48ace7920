package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

// The longest MinHold that is accepted is exactly 100 years.
func TestLongestMinHold(t *testing.T) {
	const longest = 100 * 365 * 24 * time.Hour
	modelNodes(3).run(t, func(c *client) {
		c.assertErrorIs(c.acquireErr(tryLock, redlock.MinHold(longest+1)), redlock.ErrConfig)
		c.unlock(c.mustAcquire(tryLock, redlock.MinHold(longest)))
	})
}

// If a node grants a TTL above the MaxTTL that its client knows, the MaxTTL may have been raised. The
// client asks immediately, without waiting for its next periodic check.
func TestGrantOfALongerTTLRaisesTheKnownMaxTTL(t *testing.T) {
	embeddedNodes(3).run(t, func(c *client) {
		c.unlockAndAssertClean(c.mustHoldOnAllNodes())
		first := c.links[0].redis
		c.assertNoError(errOf(c.newDirectClient().SetMaxTTL(background, 2*defaultTTL)))
		c.assertEqual("MaxTTL before the grant", first.MaxTTL(), defaultTTL)

		replies := make(chan node.Reply, 1)
		request := node.Request{Op: node.Acquire, Key: "x", Value: foreignValue, TTL: 2 * defaultTTL, Token: 1}
		first.Send(request, func(reply node.Reply) { replies <- reply })
		c.assertEqual("vote", (<-replies).Vote, quorum.Granted)
		time.Sleep(10 * ms) // This is enough to send the script and get its reply.
		c.assertEqual("MaxTTL after the grant", first.MaxTTL(), 2*defaultTTL)
	})
}
