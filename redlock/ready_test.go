package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Ready fails when an acquisition would. Its first call starts the quarantine of new nodes, and it tolerates a failed minority.
func TestReady(t *testing.T) {
	freshNodes(3).run(t, func(c *client) {
		c.assertErrorIs(c.Ready(background), redlock.ErrNoQuorum, node.ErrQuarantine)
		c.sleepUntil(defaultTTL + sec)
		c.assertNoError(c.Ready(background))
		c.setLinks(dropRequests, node0)
		c.assertNoError(c.Ready(background))
		c.setLinks(refuseConnections, node2)
		c.assertErrorContains(c.Ready(background), "no quorum", "no answer", "connection refused")
		c.assertErrorIs(c.Ready(c.ctxWithTimeout(ms)), context.DeadlineExceeded)
		c.healAndAssertClean()
		c.assertEqual("events of locks", c.events(redlock.AcquireStarted, redlock.AcquireEnded, redlock.ReleaseEnded), "[]")
		c.assertNoError(c.Close())
		c.assertErrorIs(c.Ready(background), redlock.ErrClosed)
	})
}

// List finds every kind of lock among unrelated keys, and includes locks whose state is uncertain because nodes are down. Each expected entry has the form "name held readerCount meta".
func TestList(t *testing.T) {
	embeddedNodes(3, redlock.WithKeyPrefix("a[:")).run(t, func(c *client) {
		list := func(prefix string, want ...error) (found []string) {
			states, err := c.List(background, prefix)
			c.assertErrorIs(err, want...)
			for _, s := range states {
				found = append(found, strings.TrimSpace(fmt.Sprint(s.Name, " ", s.Held, " ", len(s.Readers), " ", s.Meta)))
			}
			return found
		}
		c.assertEqual("nothing", list(""), "[]")
		for i, s := range c.servers {
			s.put("a[:data", "the session of a user, which has just as many bytes", time.Hour)
			s.put(fmt.Sprint("a[:leftover", i), strings.Repeat("v", 38), time.Hour)
			s.put("a[:redlock:ready:1", strings.Repeat("v", 38), time.Hour)
			s.put("a[:", strings.Repeat("v", 38), time.Hour) // The lock name would be empty.
			s.put("a[:large", strings.Repeat("v", 38)+strings.Repeat(":", 2000), time.Hour)
			s.put("a[:without readers", protocol.ReadersMarker, time.Hour)
		}
		c.mustAcquire(blockingLock, redlock.Meta("me"))
		c.mustAcquire(acquireNamed("r*", (*redlock.Locker).RLock))
		c.mustAcquire(acquireNamed("ra", (*redlock.Locker).Lock))
		c.mustAcquire(acquirePermit(1))
		c.mustLock(c.newClient().Lock(background, "elsewhere"))
		c.assertEqual("all", list(""), "[r* true 1 ra true 0 x true 0 me x:{x}:permit:0 true 0]")
		c.assertEqual("by prefix", list("r*"), "[r* true 1]")
		c.setLinks(dropOp(node.Inspect, lostRequest), node0, node1)
		c.assertEqual("if the majority fails after the scan", list("ra", redlock.ErrNoQuorum), "[ra false 0]")
		c.setLinks(healthy)
		c.setLinks(refuseConnections, node0)
		c.assertEqual("with one node down", list("l"), "[leftover1 false 0 leftover2 false 0]")
		c.setLinks(refuseConnections, node1)
		c.assertEqual("without a majority", list("ra", redlock.ErrNoQuorum), "[ra false 0]")
		c.assertErrorIs(errOf(c.List(c.ctxWithTimeout(ms), "")), context.DeadlineExceeded)
	})
}
