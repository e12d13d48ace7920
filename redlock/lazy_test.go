package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

func TestLazyLockerOfTheExampleRecoversAfterAFailover(t *testing.T) {
	scripted(1).play(t, func(c *client) {
		server := c.embedded.Node(0)
		lazy := &lazyLocker{client: server.Client()}
		c.ok(server.Replicate())
		c.ok(server.Demote())
		c.is(errOf(lazy.get()), redlock.ErrConfig)

		c.ok(server.Promote())
		locker, err := lazy.get()
		if err != nil {
			c.Fatal(err)
		}
		defer locker.Close()
		c.unlock(c.must(locker.Lock(background, "x", redlock.Wait(time.Minute))))
	})
}
