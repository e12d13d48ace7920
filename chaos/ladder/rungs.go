package ladder

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// Rung is one step of the ladder.
type Rung struct {
	Name  string // for files and tables
	Title string
	// Flaw is what goes wrong, in a few words; empty for none.
	Flaw string
	// Nodes is how many masters it uses: the first ones that it is given.
	Nodes int

	schedule string // shows the flaw: see schedules
	steps    steps
	open     func(clients []redis.UniversalClient, ttl time.Duration) (*redlock.Locker, error)
}

// Rungs are all of them, the lowest first.
func Rungs() []Rung {
	return []Rung{
		{Name: "setnx", Title: "SETNX, DEL", Nodes: 1, schedule: "dies holding",
			Flaw:  "the holder dies: locked for ever",
			steps: steps{take: setnx, drop: del}},
		{Name: "setnx-expire", Title: "SETNX, then EXPIRE", Nodes: 1, schedule: "dies acquiring",
			Flaw:  "the client dies between the two: locked for ever",
			steps: steps{take: setnxThenExpire, drop: del}},
		{Name: "setnx-expire-lua", Title: "SETNX and EXPIRE in Lua, plain DEL", Nodes: 1, schedule: "outlives its key, frees another's",
			Flaw:  "a hold outlives its key, and its DEL frees the next holder's lock",
			steps: steps{take: setnxExpireLua, drop: del}},
		{Name: "set-nx-px", Title: "SET NX PX, plain DEL", Nodes: 1, schedule: "outlives its key, frees another's",
			Flaw:  "a hold outlives its key, and its DEL frees the next holder's lock",
			steps: steps{take: setNxPx, drop: del}},
		{Name: "get-del", Title: "+ random value, GET then DEL", Nodes: 1, schedule: "expires between compare and delete",
			Flaw:  "the key expires between the compare and the delete, which frees the next holder's lock",
			steps: steps{take: setNxPx, drop: getThenDel}},
		{Name: "cad-lua", Title: "+ compare and delete in Lua", Nodes: 1, schedule: "outlives its key",
			Flaw:  "a hold outlives its key: two holders",
			steps: steps{take: setNxPx, drop: compareAndDelete}},
		{Name: "watchdog", Title: "+ watchdog renewal", Nodes: 1, schedule: "restarts empty",
			Flaw:  "the one master restarts empty or fails over: two holders",
			steps: steps{take: setNxPx, drop: compareAndDelete, renew: compareAndExpire}},
		{Name: "redlock-unguarded", Title: "a majority of five, without restart guard", Nodes: 5, schedule: "a voter restarts empty",
			Flaw: "a node that voted restarts empty and votes again: two holders",
			open: func(clients []redis.UniversalClient, ttl time.Duration) (*redlock.Locker, error) {
				return redlock.New(clients, redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl/8), redlock.WithoutRestartGuard())
			}},
		{Name: "redlock", Title: "this library", Nodes: 5,
			open: func(clients []redis.UniversalClient, ttl time.Duration) (*redlock.Locker, error) {
				return redlock.New(clients, redlock.WithTTL(ttl), redlock.WithMinQuarantine(ttl), redlock.WithNodeTimeout(ttl/8))
			}},
	}
}

// Open makes the lock of a rung for one client process, on as many masters as
// it uses. Without a Lease its locks have the TTL given. The lock is of no more
// use after close, which leaves the clients open.
//
// The last rung is guarded: new masters vote after Bootstrap, or a TTL later.
func (r Rung) Open(clients []redis.UniversalClient, ttl time.Duration) (lock workload.Locker, close func(), err error) {
	if len(clients) < r.Nodes {
		return nil, nil, fmt.Errorf("ladder: %s needs %d masters, not %d", r.Name, r.Nodes, len(clients))
	}
	clients = clients[:r.Nodes]
	if r.open == nil {
		return &single{steps: r.steps, client: clients[0], ttl: ttl, retry: backoff}, func() {}, nil
	}
	l, err := r.open(clients, ttl)
	if err != nil {
		return nil, nil, err
	}
	return workload.Redlock{Locker: l}, func() { _ = l.Close() }, nil
}

// backoff grows from 2 ms to 50 ms, with jitter.
func backoff(attempt int) time.Duration {
	pause := min(time.Millisecond<<min(attempt, 6), 50*time.Millisecond)
	return pause/2 + rand.N(pause)
}

func setnx(ctx context.Context, c redis.UniversalClient, key, _ string, _ time.Duration) (bool, error) {
	return c.Do(ctx, "setnx", key, "1").Bool()
}

func del(ctx context.Context, c redis.UniversalClient, key, _ string) error {
	return c.Del(ctx, key).Err()
}

func setnxThenExpire(ctx context.Context, c redis.UniversalClient, key, value string, ttl time.Duration) (bool, error) {
	ok, err := setnx(ctx, c, key, value, ttl)
	if err != nil || !ok {
		return false, err
	}
	return c.PExpire(ctx, key, ttl).Result()
}

var setnxExpireScript = redis.NewScript(`
if redis.call('SETNX', KEYS[1], '1') == 1 then
  return redis.call('PEXPIRE', KEYS[1], ARGV[1])
end
return 0`)

func setnxExpireLua(ctx context.Context, c redis.UniversalClient, key, _ string, ttl time.Duration) (bool, error) {
	return setnxExpireScript.Run(ctx, c, []string{key}, ttl.Milliseconds()).Bool()
}

func setNxPx(ctx context.Context, c redis.UniversalClient, key, value string, ttl time.Duration) (bool, error) {
	return c.SetNX(ctx, key, value, ttl).Result()
}

func getThenDel(ctx context.Context, c redis.UniversalClient, key, value string) error {
	now, err := c.Get(ctx, key).Result()
	if err == redis.Nil || (err == nil && now != value) {
		return errLost
	}
	if err != nil {
		return err
	}
	return c.Del(ctx, key).Err()
}

var compareAndDeleteScript = redis.NewScript(`
if redis.call('GET', KEYS[1]) == ARGV[1] then
  return redis.call('DEL', KEYS[1])
end
return 0`)

func compareAndDelete(ctx context.Context, c redis.UniversalClient, key, value string) error {
	n, err := compareAndDeleteScript.Run(ctx, c, []string{key}, value).Int()
	if err == nil && n == 0 {
		return errLost
	}
	return err
}

var compareAndExpireScript = redis.NewScript(`
if redis.call('GET', KEYS[1]) == ARGV[1] then
  return redis.call('PEXPIRE', KEYS[1], ARGV[2])
end
return 0`)

func compareAndExpire(ctx context.Context, c redis.UniversalClient, key, value string, ttl time.Duration) (bool, error) {
	return compareAndExpireScript.Run(ctx, c, []string{key}, value, ttl.Milliseconds()).Bool()
}
