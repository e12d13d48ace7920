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

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// candidate is a configuration to benchmark: a library, its options and the number of nodes.
type candidate struct {
	name  string
	nodes int
	open  opener
}

func (c candidate) isRedlock() bool { return strings.HasPrefix(c.name, "`redlock`") }

// opener connects a library to a fleet.
type opener func(*redlocktest.Fleet) subject

// subject is a candidate that is connected to a fleet. It gives all libraries a common interface.
type subject struct {
	tryLock acquireFunc // makes a single attempt
	lock    acquireFunc // waits in the library's own way
	close   func()
	locker  *redlock.Locker // nil for other libraries
	fleet   *redlocktest.Fleet

	// cycle acquires and releases a lock. If it is nil, lockAndUnlock uses tryLock.
	cycle func(ctx context.Context, name string) error
}

type (
	acquireFunc func(ctx context.Context, name string) (unlocker, error)
	unlocker    = func(context.Context) error
)

func startFleet(nodes int, opts ...redlocktest.Option) *redlocktest.Fleet {
	return must(redlocktest.Start(nodes, append(opts, redlocktest.Processes())...))
}

// withSubjects opens the candidates on new fleets, calls f, and closes everything. Candidates with the same number of
// nodes share a fleet.
func withSubjects(candidates []candidate, f func([]subject), opts ...redlocktest.Option) {
	fleets := map[int]*redlocktest.Fleet{}
	var subjects []subject
	for _, c := range candidates {
		if fleets[c.nodes] == nil {
			fleets[c.nodes] = startFleet(c.nodes, opts...)
			defer fleets[c.nodes].Close()
		}
		s := c.open(fleets[c.nodes])
		defer s.close()
		s.fleet = fleets[c.nodes]
		subjects = append(subjects, s)
	}
	f(subjects)
}

// selectCandidates removes the other libraries if --rivals=false is set.
func (r *run) selectCandidates(candidates []candidate) []candidate {
	return slices.DeleteFunc(slices.Clone(candidates), func(c candidate) bool { return !r.otherLibraries && !c.isRedlock() })
}

// withSubject is like withSubjects for a single candidate on five nodes.
func withSubject(open opener, f func(subject), opts ...redlocktest.Option) {
	withSubjects([]candidate{{"", 5, open}}, func(s []subject) { f(s[0]) }, opts...)
}

// redlockOpener returns an opener for this library.
func redlockOpener(opts ...redlock.Option) opener {
	return func(fleet *redlocktest.Fleet) subject {
		bootstrapAMinuteAgo(fleet, opts)
		return newRedlockSubject(must(redlock.Open(fleet.URLs(), opts...)))
	}
}

// bootstrapAMinuteAgo puts a new fleet into the state that it has a minute after Bootstrap. During that minute, fencing
// tokens are ahead of the clocks and are written back more often, and most benchmarks finish within it.
func bootstrapAMinuteAgo(fleet *redlocktest.Fleet, opts []redlock.Option) {
	ctx := context.Background()
	if fleet.Node(0).Client().Exists(ctx, keyspace.Epoch).Val() == 1 {
		return
	}
	newRedlockSubject(must(redlock.Open(fleet.URLs(), opts...))).close()
	for _, client := range fleet.Clients() {
		lowerFloorByAMinute(client, keyspace.Epoch)
	}
}

// lowerFloorByAMinute lowers a node's minimum fencing token, which is the last field of its epoch record.
func lowerFloorByAMinute(client redis.UniversalClient, epochKey string) {
	ctx := context.Background()
	epoch, err := client.Get(ctx, epochKey).Result()
	if errors.Is(err, redis.Nil) {
		return // The restart guard is disabled.
	}
	abortOnError(err)
	floorAt := strings.LastIndex(epoch, "|") + 1
	floor := must(strconv.ParseInt(epoch[floorAt:], 10, 64)) - time.Minute.Microseconds()
	abortOnError(client.Set(ctx, epochKey, epoch[:floorAt]+strconv.FormatInt(floor, 10), 0).Err())
	// The counters hold a copy of the floor. Their key has the same namespace as the epoch.
	countersKey := strings.Replace(epochKey, keyspace.Epoch, keyspace.Counters, 1)
	abortOnError(client.ZRem(ctx, countersKey, keyspace.FloorMember).Err())
}

// newRedlockSubject bootstraps the nodes of l and wraps l as a subject. The options apply only to subject.lock.
func newRedlockSubject(l *redlock.Locker, lockOptions ...redlock.LockOption) subject {
	// Bootstrap is safe because the fleet is new, or an earlier subject has already bootstrapped it. It is retried
	// because a node may time out on a busy machine.
	err := l.Bootstrap(context.Background())
	for attempt := 1; attempt < 20 && errs.BootstrapMayHaveStalled(err); attempt++ {
		time.Sleep(250 * time.Millisecond) // The Locker skips an unresponsive node for a while.
		err = l.Bootstrap(context.Background())
	}
	abortOnError(err)
	return subject{
		tryLock: acquireWith(l.TryLock),
		lock:    acquireWith(l.Lock, lockOptions...),
		close:   func() { _ = l.Close() },
		locker:  l,
	}
}

// acquireWith adapts a Locker method to an acquireFunc.
func acquireWith(lock func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error), opts ...redlock.LockOption) acquireFunc {
	return func(ctx context.Context, name string) (unlocker, error) {
		handle, err := lock(ctx, name, opts...)
		return handle.Unlock, err
	}
}

// baselineName names the candidate that most ratios are relative to.
const baselineName = "redsync, fail-fast"

var (
	failFast = redsync.WithFailFast(true)
	// retryForever makes redsync retry until its context is cancelled.
	retryForever = redsync.WithTries(1 << 30)
	// fastRetries makes redsync retry after 10 to 50 ms instead of the default 50 to 250 ms, as a careful user might.
	// With even shorter delays of 2 to 10 ms, 32 waiters split the vote most of the time.
	fastRetries = redsync.WithRetryDelayFunc(func(int) time.Duration { return 10*time.Millisecond + rand.N(40*time.Millisecond) })
)

// defaultClients returns clients with the default go-redis options.
var defaultClients = (*redlocktest.Fleet).Clients

// tunedClients returns clients configured like those of redlock.Open, as a careful user of another library might.
func tunedClients(fleet *redlocktest.Fleet) (clients []redis.UniversalClient) {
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

// redsyncOpener returns an opener for redsync, on the clients that connect returns.
func redsyncOpener(connect func(*redlocktest.Fleet) []redis.UniversalClient, opts ...redsync.Option) opener {
	return func(fleet *redlocktest.Fleet) subject { return newRedsyncSubject(connect(fleet), opts...) }
}

func newRedsyncSubject(clients []redis.UniversalClient, opts ...redsync.Option) subject {
	var pools []redsyncredis.Pool
	for _, c := range clients {
		pools = append(pools, goredis.NewPool(c))
	}
	rs := redsync.New(pools...)
	unlock := func(m *redsync.Mutex) unlocker {
		return func(ctx context.Context) error {
			if ok, err := m.UnlockContext(ctx); !ok { // ok means that a majority released the lock.
				return errors.Join(errors.New("failed to release the lock"), err)
			}
			return nil
		}
	}
	adapt := func(lock func(*redsync.Mutex, context.Context) error) acquireFunc {
		return func(ctx context.Context, name string) (unlocker, error) {
			m := rs.NewMutex(name, opts...)
			return unlock(m), lock(m, ctx)
		}
	}
	return subject{
		tryLock: adapt((*redsync.Mutex).TryLockContext),
		lock:    adapt((*redsync.Mutex).LockContext),
		close: func() {
			for _, c := range clients {
				_ = c.Close()
			}
		},
	}
}

// openRedislock opens bsm/redislock on the first node.
func openRedislock(fleet *redlocktest.Fleet) subject {
	return newRedislockSubject(redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr(), PoolSize: 64}))
}

// openDefaultRedislock is like openRedislock, with the default go-redis pool size.
func openDefaultRedislock(fleet *redlocktest.Fleet) subject {
	return newRedislockSubject(redis.NewClient(&redis.Options{Addr: fleet.Node(0).Addr()}))
}

func newRedislockSubject(client *redis.Client) subject {
	locks := redislock.New(client)
	adapt := func(opts *redislock.Options) acquireFunc {
		return func(ctx context.Context, name string) (unlocker, error) {
			handle, err := locks.Obtain(ctx, name, 10*time.Second, opts)
			return handle.Release, err
		}
	}
	// By default, redislock does not wait. Its exponential backoff should start at 16 ms or more, whereas its linear
	// backoff has no minimum.
	retrying := &redislock.Options{RetryStrategy: redislock.LinearBackoff(5 * time.Millisecond)}
	return subject{tryLock: adapt(nil), lock: adapt(retrying), close: func() { _ = client.Close() }}
}

// openRueidislock opens rueidislock on the first node, with a majority of one key. It disables invalidation messages for
// the client's own writes, as the rueidislock README advises.
func openRueidislock(fleet *redlocktest.Fleet) subject {
	const ttl = 10 * time.Second
	locks := must(rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: rueidis.ClientOption{InitAddress: []string{fleet.Node(0).Addr()}},
		KeyMajority:  1, NoLoopTracking: true, KeyValidity: ttl, ExtendInterval: ttl / 3,
		// With a single key, this option acts as a request timeout. The default of 20 ms is too short on a busy
		// machine.
		TryNextAfter: 250 * time.Millisecond,
	}))
	adapt := func(lock func(context.Context, string) (context.Context, context.CancelFunc, error)) acquireFunc {
		return func(ctx context.Context, name string) (unlocker, error) {
			_, unlock, err := lock(ctx, name)
			return func(context.Context) error { unlock(); return nil }, err
		}
	}
	return subject{tryLock: adapt(locks.TryWithContext), lock: adapt(locks.WithContext), close: locks.Close}
}

// singleNodeBaselineName names the baseline among singleNodeCandidates.
const singleNodeBaselineName = "redislock, one node"

// singleNodeCandidates are the locks for a single master.
var singleNodeCandidates = []candidate{
	{"`redlock`, one node", 1, redlockOpener()},
	{singleNodeBaselineName, 1, openRedislock},
	{"rueidislock, one node", 1, openRueidislock},
}
