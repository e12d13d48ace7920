package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// Ready says what a lock would: new nodes are in quarantine from its first call, and a minority may fail.
func TestReady(t *testing.T) {
	setup{n: 3, scripts: true, blank: true}.play(t, func(c *client) {
		c.is(c.Ready(background), redlock.ErrNoQuorum, node.ErrQuarantine)
		c.at(ttl + sec)
		c.ok(c.Ready(background))
		c.set(hung, 0)
		c.ok(c.Ready(background))
		c.set(dead, 2)
		c.says(c.Ready(background), "no quorum", "no answer", "connection refused")
		c.is(c.Ready(c.ending(ms)), expired)
		c.clean()
		c.same("events of locks", c.events(redlock.AcquireStarted, redlock.AcquireEnded, redlock.ReleaseEnded), "[]")
		c.ok(c.Close())
		c.is(c.Ready(background), redlock.ErrClosed)
	})
}

// List finds locks of every kind among other data, and says what silent nodes leave open.
func TestList(t *testing.T) {
	scripted(3, redlock.WithKeyPrefix("a[:")).play(t, func(c *client) {
		list := func(prefix string, want ...error) (found []string) {
			states, err := c.List(background, prefix)
			c.is(err, want...)
			for _, s := range states {
				found = append(found, strings.TrimSpace(fmt.Sprint(s.Name, " ", s.Held, " ", len(s.Readers), " ", s.Meta)))
			}
			return found
		}
		c.same("nothing", list(""), "[]")
		for i, s := range c.servers {
			s.put("a[:data", "the session of a user, which has just as many bytes", time.Hour)
			s.put(fmt.Sprint("a[:leftover", i), strings.Repeat("v", 38), time.Hour)
			s.put("a[:redlock:ready:1", strings.Repeat("v", 38), time.Hour)
			s.put("a[:", strings.Repeat("v", 38), time.Hour) // no name
			s.put("a[:large", strings.Repeat("v", 38)+strings.Repeat(":", 2000), time.Hour)
			s.put("a[:without readers", protocol.ReadersMarker, time.Hour)
		}
		c.get(locking, redlock.Meta("me"))
		c.get(on("r*", (*redlock.Locker).RLock))
		c.get(on("ra", (*redlock.Locker).Lock))
		c.get(acquiring(1))
		c.must(c.client().Lock(background, "elsewhere"))
		c.same("all", list(""), "[r* true 1 ra true 0 x true 0 me x:{x}:permit:0 true 0]")
		c.same("by prefix", list("r*"), "[r* true 1]")
		c.set(loses(node.Inspect, lostRequest), 0, 1)
		c.same("if the majority fails after the scan", list("ra", redlock.ErrNoQuorum), "[ra false 0]")
		c.set(well)
		c.set(dead, 0)
		c.same("beside a dead node", list("l"), "[leftover1 false 0 leftover2 false 0]")
		c.set(dead, 1)
		c.same("without a majority", list("ra", redlock.ErrNoQuorum), "[ra false 0]")
		c.is(errOf(c.List(c.ending(ms), "")), expired)
	})
}
