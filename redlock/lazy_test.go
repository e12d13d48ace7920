package redlock_test

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
)

func TestLazyLockerOfTheExampleRecoversAfterAFailover(t *testing.T) {
	embeddedNodes(1).run(t, func(c *client) {
		server := c.embedded.Node(0)
		lazy := &lazyLocker{client: server.Client()}
		c.assertNoError(server.Replicate())
		c.assertNoError(server.Demote())
		c.assertErrorIs(errOf(lazy.get()), redlock.ErrConfig)

		c.assertNoError(server.Promote())
		locker, err := lazy.get()
		if err != nil {
			c.Fatal(err)
		}
		defer locker.Close()
		c.unlock(c.mustLock(locker.Lock(background, "x", redlock.Wait(time.Minute))))
	})
}
