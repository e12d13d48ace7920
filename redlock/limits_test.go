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
	modelled(3).play(t, func(c *client) {
		c.is(c.err(trying, redlock.MinHold(longest+1)), redlock.ErrConfig)
		c.unlock(c.get(trying, redlock.MinHold(longest)))
	})
}

// If a node grants a TTL above the MaxTTL that its client knows, the MaxTTL may have been raised. The
// client asks at once, without waiting for its next periodic check.
func TestGrantOfALongerTTLRaisesTheKnownMaxTTL(t *testing.T) {
	scripted(3).play(t, func(c *client) {
		c.done(c.hold())
		first := c.links[0].redis
		c.ok(errOf(c.plain().SetMaxTTL(background, 2*ttl)))
		c.same("MaxTTL before the grant", first.MaxTTL(), ttl)

		replies := make(chan node.Reply, 1)
		request := node.Request{Op: node.Acquire, Key: "x", Value: stranger, TTL: 2 * ttl, Token: 1}
		first.Send(request, func(reply node.Reply) { replies <- reply })
		c.same("vote", (<-replies).Vote, quorum.Granted)
		time.Sleep(10 * ms) // This is enough to send the script and get its reply.
		c.same("MaxTTL after the grant", first.MaxTTL(), 2*ttl)
	})
}
