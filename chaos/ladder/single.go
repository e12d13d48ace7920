package ladder

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/workload"
)

var (
	errHeld    = errors.New("ladder: the lock is held by another client")
	errNotHeld = errors.New("ladder: the lock was lost or released")
)

// forever is the validity of a lock whose holder does not track its expiry.
const forever = 100 * 365 * 24 * time.Hour

// key is one attempt at a lock. Its methods are the ways in which the rungs acquire, renew and release a lock. Each
// returns whether the caller owns, or owned, the key.
type key struct {
	db          redis.UniversalClient
	name, value string
	ttl         time.Duration
}

func (k key) setnx(ctx context.Context) (bool, error) {
	return k.db.Do(ctx, "setnx", k.name, "1").Bool()
}
func (k key) setNxPx(ctx context.Context) (bool, error) {
	return k.db.SetNX(ctx, k.name, k.value, k.ttl).Result()
}
func (k key) del(ctx context.Context) (bool, error) { return true, k.db.Del(ctx, k.name).Err() }

func (k key) setnxThenExpire(ctx context.Context) (bool, error) {
	if ok, err := k.setnx(ctx); !ok {
		return false, err
	}
	return k.db.PExpire(ctx, k.name, k.ttl).Result()
}

func (k key) getThenDel(ctx context.Context) (bool, error) {
	if value, err := k.db.Get(ctx, k.name).Result(); value != k.value {
		return false, err
	}
	return k.del(ctx)
}

var (
	setAndExpire = redis.NewScript(`return redis.call('SETNX', KEYS[1], '1') == 1 and redis.call('PEXPIRE', KEYS[1], ARGV[2]) or 0`)
	deleteOwn    = redis.NewScript(`return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0`)
	expireOwn    = redis.NewScript(`return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('PEXPIRE', KEYS[1], ARGV[2]) or 0`)
)

func (k key) setnxAndExpire(ctx context.Context) (bool, error)   { return k.run(ctx, setAndExpire) }
func (k key) compareAndDelete(ctx context.Context) (bool, error) { return k.run(ctx, deleteOwn) }
func (k key) compareAndExpire(ctx context.Context) (bool, error) { return k.run(ctx, expireOwn) }

func (k key) run(ctx context.Context, script *redis.Script) (bool, error) {
	return script.Run(ctx, k.db, []string{k.name}, k.value, k.ttl.Milliseconds()).Bool()
}

// single is a lock on one server, assembled from methods of key. It has a watchdog if renew is set.
type single struct {
	acquire, release, renew func(key, context.Context) (bool, error)
	db                      redis.UniversalClient
	ttl                     time.Duration
}

// Lock polls until it has set the key. After an error it does not delete a key that it may have set, just like the
// locks that it imitates.
func (s single) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	for {
		k, began := key{s.db, name, rand.Text(), cmp.Or(how.Lease, s.ttl)}, time.Now()
		if ok, err := s.acquire(k, ctx); err != nil {
			return nil, err
		} else if ok {
			return s.hold(k, began, how.Lease == 0), nil
		}
		workload.Idle(ctx, 25*time.Millisecond)
		if ctx.Err() != nil {
			return nil, errors.Join(errHeld, ctx.Err())
		}
	}
}

func (single) Refused(err error) bool { return errors.Is(err, errHeld) }

// held is an acquired lock on one server.
type held struct {
	single
	key    key
	ctx    context.Context
	cancel context.CancelFunc
	until  atomic.Pointer[time.Time]
}

func (s single) hold(k key, began time.Time, renews bool) *held {
	h := &held{single: s, key: k}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.until.Store(new(began.Add(forever)))
	if s.renew != nil {
		h.until.Store(new(began.Add(k.ttl)))
		go h.watchdog(renews)
	}
	return h
}

// watchdog cancels the lock's context when the lock expires or is lost. If renews is set, it also renews the lock every
// third of the TTL. A renewal that gets no reply leaves the validity unchanged.
func (h *held) watchdog(renews bool) {
	defer h.cancel()
	for {
		workload.Idle(h.ctx, min(h.key.ttl/3, time.Until(h.Until())))
		if h.Err() != nil {
			return
		}
		if began := time.Now(); renews {
			if ours, err := h.renew(h.key, h.ctx); ours {
				h.until.Store(new(began.Add(h.key.ttl)))
			} else if err == nil {
				return
			}
		}
	}
}

func (h *held) Context() context.Context { return h.ctx }
func (h *held) Token() uint64            { return 0 }
func (h *held) Until() time.Time         { return *h.until.Load() }

func (h *held) Err() error {
	if h.ctx.Err() != nil || !time.Now().Before(h.Until()) {
		return errNotHeld
	}
	return nil
}

func (h *held) Unlock(ctx context.Context) error {
	defer h.cancel()
	if err := h.Err(); err != nil {
		return err
	}
	if ours, err := h.release(h.key, ctx); !ours || err != nil {
		return cmp.Or(err, errNotHeld)
	}
	return nil
}
