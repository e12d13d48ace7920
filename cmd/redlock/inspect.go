package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

type inspectCmd struct {
	Name    string `arg:"" help:"Name of the lock, or of the semaphore."`
	Permits *int   `placeholder:"N" help:"Show the slots of the semaphore with so many permits."`
	Values  bool   `help:"Print values whole. Whoever has the value of a lock can take it over."`
	fleetFlags
	outFlags
}

// Help is shown below the flags' summary.
func (inspectCmd) Help() string {
	return `
Asks every node, and changes nothing. What it prints may be out of date at once:
look at it, and decide nothing by it.

The token of a node is its counter for the name, and the largest of those that
hold the lock is the lock's (or slightly more, if another name shares the
counter). It is about when the lock was taken, in microseconds.

Of a value it shows the end, which is enough to tell it from others: with all of it
anybody could take the lock over, as Resume of the library does.

Each permit of a semaphore is a slot, and each slot a lock with a name of its own,
which inspect and unlock take too.

Examples:

    redlock inspect deploy
    redlock inspect deploy --json | jq .held
    redlock inspect gpu --permits 4

Exit status:

    0  a majority of the nodes answered: the lock is held, or free
    2  bad usage, or nodes that cannot be used so
    3  too few nodes answered
`
}

// holdings are what the nodes say of a lock, or of the permits of a semaphore.
type holdings interface {
	print(*page)
	// spare says why unlock is to delete nothing, and its exit status then; "" if it may.
	spare() (why string, status int)
	// forced says what has become of them, and until when there is no exclusion.
	forced(after holdings) string
}

func (c *inspectCmd) run(a app) int {
	l, err := c.look()
	if err != nil {
		return a.fail(err)
	}
	defer l.Close()
	s, err := c.see(l)
	if err != nil && !errors.Is(err, redlock.ErrNoQuorum) {
		return a.fail(err)
	}
	a.show(c.outFlags, s)
	return when(err == nil, exitOK, exitNothing)
}

// see asks the nodes. Where too few answer, it returns what those have said too.
func (c *inspectCmd) see(l *redlock.Locker) (holdings, error) {
	if c.Permits != nil {
		return c.seePermits(l)
	}
	s, err := c.seeLock(l)
	if s.values == 0 { // it may be a semaphore, of whatever size
		slots, _ := l.Semaphore(c.Name, node.MaxSlots).Inspect(context.Background())
		s.Permits = len(slices.DeleteFunc(slots, func(s redlock.State) bool { return !s.Held }))
	}
	return s, err
}

// beside is what a node keeps for a name beside the lock. What cannot be read is 0.
type beside struct {
	token   uint64 // its counter
	waiting int    // how many are in its queue
}

func (c *inspectCmd) besides(name string) []beside {
	ctx, key := context.Background(), c.Prefix+name
	queues := []string{node.QueueKey(key)}
	if family := node.Family(key); family != key { // a permit is waited for in the queue of its semaphore
		queues = append(queues, node.QueuePrefix+family)
	}
	all, _ := each(&c.fleetFlags, brisk, func(client *redis.Client) beside {
		b := beside{token: uint64(client.ZScore(ctx, node.CountersKey, node.Counter(key)).Val())}
		for _, queue := range queues {
			waiters, _ := client.Do(ctx, "ZRANGEBYSCORE", queue, 0, "+inf").Slice()
			b.waiting += len(waiters)
		}
		return b
	})
	return all
}

// shown is what may be shown of a value: enough to tell it from others and too
// little to take the lock over, with the text that its holder gave; or all of it.
func (c *inspectCmd) shown(value string) string {
	if c.Values || value == "" || value == node.ReadersHold {
		return value
	}
	random, meta, _ := strings.Cut(value, ":")
	end := random[len(random)-min(8, len(random)/2):] // all of one Locker begin alike
	return strings.TrimSpace("…" + end + " " + meta)
}
