package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// entrant is one library with one set of options, on so many nodes.
type entrant struct {
	name  string
	nodes int
	open  opener
}

func (e entrant) isOurs() bool { return strings.HasPrefix(e.name, "`redlock`") }

type opener func(*redlocktest.Fleet) subject

// subject is an entrant at work on a fleet.
type subject struct {
	try, lock take // one attempt; and waiting, as the library does that
	judge     func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error)
	close     func()
	locker    *redlock.Locker // of this library
	fleet     *redlocktest.Fleet

	// cycle acquires and releases a lock. It is optional: without it, pair calls try and then unlocks.
	cycle func(ctx context.Context, name string) error
}

type (
	take     func(ctx context.Context, name string) (unlocker, error)
	unlocker = func(context.Context) error
)

func start(nodes int, opts ...redlocktest.Option) *redlocktest.Fleet {
	return must(redlocktest.Start(nodes, append(opts, redlocktest.Processes())...))
}

// enter opens entrants on new fleets, calls f, and ends them.
func enter(entrants []entrant, f func([]subject), opts ...redlocktest.Option) {
	fleets := map[int]*redlocktest.Fleet{}
	var subjects []subject
	for _, e := range entrants {
		if fleets[e.nodes] == nil {
			fleets[e.nodes] = start(e.nodes, opts...)
			defer fleets[e.nodes].Close()
		}
		s := e.open(fleets[e.nodes])
		defer s.close()
		s.fleet = fleets[e.nodes]
		subjects = append(subjects, s)
	}
	f(subjects)
}

// admitted leaves out the other libraries, if the run is without rivals.
func (r *run) admitted(entrants []entrant) []entrant {
	return slices.DeleteFunc(slices.Clone(entrants), func(e entrant) bool { return !r.rivals && !e.isOurs() })
}

// alone is enter for one, on five nodes.
func alone(open opener, f func(subject), opts ...redlocktest.Option) {
	enter([]entrant{{"", 5, open}}, func(s []subject) { f(s[0]) }, opts...)
}

// ours is this library.
func ours(opts ...redlock.Option) opener {
	return func(fleet *redlocktest.Fleet) subject {
		bootstrapAMinuteAgo(fleet, opts)
		return using(must(redlock.Open(fleet.URLs(), opts...)))
	}
}

// bootstrapAMinuteAgo gives a new fleet the state that it has a minute after Bootstrap. Until then
// its tokens are ahead of the clocks and are written back more often, and most benchmarks are over
// before that.
func bootstrapAMinuteAgo(fleet *redlocktest.Fleet, opts []redlock.Option) {
	ctx := context.Background()
	if fleet.Node(0).Client().Exists(ctx, keyspace.Epoch).Val() == 1 {
		return
	}
	using(must(redlock.Open(fleet.URLs(), opts...))).close()
	for _, client := range fleet.Clients() {
		lowerFloorByAMinute(client, keyspace.Epoch)
	}
}

func lowerFloorByAMinute(client redis.UniversalClient, epochKey string) {
	ctx := context.Background()
	epoch, err := client.Get(ctx, epochKey).Result()
	if errors.Is(err, redis.Nil) {
		return // The options switch the restart guard off.
	}
	check(err)
	floorAt := strings.LastIndex(epoch, "|") + 1
	floor := must(strconv.ParseInt(epoch[floorAt:], 10, 64)) - time.Minute.Microseconds()
	check(client.Set(ctx, epochKey, epoch[:floorAt]+strconv.FormatInt(floor, 10), 0).Err())
}

func using(l *redlock.Locker, waiting ...redlock.LockOption) subject {
	err := l.Bootstrap(context.Background())                             // the fleet is new, or was vouched for by the one before
	for try := 1; try < 20 && errs.BootstrapMayHaveStalled(err); try++ { // a busy machine may keep a node from answering
		time.Sleep(250 * time.Millisecond) // A node that did not answer is left out for a while.
		err = l.Bootstrap(context.Background())
	}
	check(err)
	judge := func(ctx context.Context, name string, _ time.Duration) (*chaos.Taken, error) {
		k, err := l.Lock(ctx, name)
		if err != nil {
			return nil, err
		}
		return &chaos.Taken{Unlock: k.Unlock, Until: k.Until, Lost: k.Context().Done(), Token: k.Token()}, nil
	}
	return subject{try: by(l.TryLock), lock: by(l.Lock, waiting...), judge: judge, close: func() { _ = l.Close() }, locker: l}
}

// by is a method of a Locker as a take.
func by(lock func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error), opts ...redlock.LockOption) take {
	return func(ctx context.Context, name string) (unlocker, error) {
		k, err := lock(ctx, name, opts...)
		return k.Unlock, err
	}
}

// reference is what others are compared with.
const reference = "redsync, fail-fast"

var (
	failFast = redsync.WithFailFast(true)
	// patient tries for as long as its ctx allows.
	patient = redsync.WithTries(1 << 30)
	// brisk asks again after 10 to 50 ms where the default is 50 to 250: what a careful user could do.
	// With less, 2 to 10 ms, 32 waiters split the vote most of the time.
	brisk = redsync.WithRetryDelayFunc(func(int) time.Duration { return 10*time.Millisecond + rand.N(40*time.Millisecond) })
)

// defaults are clients with the default options of go-redis.
var defaults = (*redlocktest.Fleet).Clients

// tuned are clients as redlock.Open makes them: what a careful user of the others could do.
func tuned(fleet *redlocktest.Fleet) (clients []redis.UniversalClient) {
	for _, n := range fleet.Nodes() {
		clients = append(clients, redis.NewClient(tunedOptions(n.Addr())))
	}
	return clients
}

func tunedOptions(addr string) *redis.Options {
	const timeout = 250 * time.Millisecond
	return &redis.Options{
		Addr: addr, DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout,
		MaxRetries: -1, DialerRetries: 1, ContextTimeoutEnabled: true,
	}
}

// rival is redsync.
func rival(connect func(*redlocktest.Fleet) []redis.UniversalClient, opts ...redsync.Option) opener {
	return func(fleet *redlocktest.Fleet) subject { return redsyncOn(connect(fleet), opts...) }
}

func redsyncOn(clients []redis.UniversalClient, opts ...redsync.Option) subject {
	var pools []redsyncredis.Pool
	for _, c := range clients {
		pools = append(pools, goredis.NewPool(c))
	}
	rs := redsync.New(pools...)
	unlock := func(m *redsync.Mutex) unlocker {
		return func(ctx context.Context) error {
			if ok, err := m.UnlockContext(ctx); !ok { // by a majority
				return errors.Join(errors.New("failed to release the lock"), err)
			}
			return nil
		}
	}
	by := func(lock func(*redsync.Mutex, context.Context) error) take {
		return func(ctx context.Context, name string) (unlocker, error) {
			m := rs.NewMutex(name, opts...)
			return unlock(m), lock(m, ctx)
		}
	}
	judge := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
		m := rs.NewMutex(name, append([]redsync.Option{redsync.WithExpiry(ttl), redsync.WithTries(1000)}, opts...)...)
		if err := m.LockContext(ctx); err != nil {
			return nil, err
		}
		return extended(m.Until(), ttl, unlock(m), func(ctx context.Context, _ time.Time) time.Time {
			_, _ = m.ExtendContext(ctx) // what it fails, Until tells
			return m.Until()
		}), nil
	}
	return subject{try: by((*redsync.Mutex).TryLockContext), lock: by((*redsync.Mutex).LockContext), judge: judge, close: func() {
		for _, c := range clients {
			_ = c.Close()
		}
	}}
}

// bsm is bsm/redislock, on the first node alone. By default it does not wait; its exponential strategy
// wants to begin with 16 ms or more, the linear one may be as fast as one likes.
func bsm(fleet *redlocktest.Fleet) subject {
	return redislockOn(redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr(), PoolSize: 64}))
}

// defaultRedislock is bsm with the default pool size of go-redis.
func defaultRedislock(fleet *redlocktest.Fleet) subject {
	return redislockOn(redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()}))
}

func redislockOn(client *redis.Client) subject {
	locks := redislock.New(client)
	by := func(opts *redislock.Options) take {
		return func(ctx context.Context, name string) (unlocker, error) {
			k, err := locks.Obtain(ctx, name, 10*time.Second, opts)
			return k.Release, err
		}
	}
	judge := func(ctx context.Context, name string, ttl time.Duration) (*chaos.Taken, error) {
		k, began, err := obtainWithRetries(ctx, locks, name, ttl)
		if err != nil {
			return nil, err
		}
		return extended(began.Add(ttl), ttl, k.Release, func(ctx context.Context, until time.Time) time.Time {
			began := time.Now()
			if err := k.Refresh(ctx, ttl, nil); err == nil {
				return began.Add(ttl)
			} else if errors.Is(err, redislock.ErrNotObtained) {
				return began
			}
			return until
		}), nil
	}
	retrying := &redislock.Options{RetryStrategy: redislock.LinearBackoff(5 * time.Millisecond)}
	return subject{try: by(nil), lock: by(retrying), judge: judge, close: func() { _ = client.Close() }}
}

// obtainWithRetries waits for a lock of redislock, and returns when the successful attempt began. The TTL
// counts from then. A RetryStrategy would hide that time, and the wait would have to be taken off the TTL.
func obtainWithRetries(ctx context.Context, locks *redislock.Client, name string, ttl time.Duration) (*redislock.Lock, time.Time, error) {
	for {
		began := time.Now()
		k, err := locks.Obtain(ctx, name, ttl, nil)
		if !errors.Is(err, redislock.ErrNotObtained) {
			return k, began, err
		}
		select {
		case <-time.After(ttl / 50):
		case <-ctx.Done():
			return nil, began, ctx.Err()
		}
	}
}

// rueidisFor is rueidislock on the first node, with a majority of one key, and
// without invalidations of its own keys, as its README advises.
func rueidisFor(ttl time.Duration) opener {
	return func(fleet *redlocktest.Fleet) subject {
		locks := must(rueidislock.NewLocker(rueidislock.LockerOption{
			ClientOption: rueidis.ClientOption{InitAddress: []string{fleet.Node(0).Addr()}},
			KeyMajority:  1, NoLoopTracking: true, KeyValidity: ttl, ExtendInterval: ttl / 3,
			// There is no next key to turn to: this bounds a request, and 20 ms, the
			// default, are soon over on a busy machine.
			TryNextAfter: 250 * time.Millisecond,
		}))
		by := func(lock func(context.Context, string) (context.Context, context.CancelFunc, error)) take {
			return func(ctx context.Context, name string) (unlocker, error) {
				_, unlock, err := lock(ctx, name)
				return func(context.Context) error { unlock(); return nil }, err
			}
		}
		judge := func(ctx context.Context, name string, _ time.Duration) (*chaos.Taken, error) {
			// rueidislock releases a lock when the context of its call ends, and the chaos suite ends ctx
			// as soon as this function returns. So ctx may only limit the wait.
			lifetime, end := context.WithCancel(context.WithoutCancel(ctx))
			detach := context.AfterFunc(ctx, end)
			defer detach()
			held, unlock, err := locks.WithContext(lifetime, name)
			if err != nil {
				end()
				return nil, err
			}
			return &chaos.Taken{Lost: held.Done(), Unlock: func(context.Context) error {
				unlock()
				end()
				return nil
			}}, nil
		}
		return subject{try: by(locks.TryWithContext), lock: by(locks.WithContext), judge: judge, close: locks.Close}
	}
}

// referenceOnOneNode is what the locks for a single master are compared with.
const referenceOnOneNode = "redislock, one node"

// onOneNode are the locks for a single master.
var onOneNode = []entrant{
	{"`redlock`, one node", 1, ours()},
	{referenceOnOneNode, 1, bsm},
	{"rueidislock, one node", 1, rueidisFor(10 * time.Second)},
}
