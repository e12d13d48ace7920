package probe

import "time"

// evictionSchedules make a node lose a lock because its memory is full. In each, client a holds the lock on nodes 1 to
// 3, node 3 evicts the key, and b tries to acquire the lock on nodes 3 to 5.
var evictionSchedules = schedules{
	"eviction unseen": evictHeldLock,
	"eviction unseen without the guard": func(f *fixture) {
		f.Guard = false
		evictHeldLock(f)
	},
	"eviction without a quarantine": func(f *fixture) {
		f.setEvictionPolicy("volatile-lru", 3)
		a, b := f.newTwoClientsAfterQuarantine()
		a.mustLockOnFirstThreeNodes(lease)
		f.evict(3)
		time.Sleep(ttl / 4) // During this time the clients notice the eviction.
		b.AttemptLock(plain)
	},
	"policy read once": func(f *fixture) {
		f.Guard = false
		a, b := f.newTwoClients()
		b.WithName("other").MustLock(plain).Unlock() // Client b connects before the policy changes.
		f.setEvictionPolicy("volatile-lru", 3)
		time.Sleep(2 * time.Second)
		a.mustLockOnFirstThreeNodes(lease)
		f.evict(3)
		b.AttemptLock(plain)
	},
}

func evictHeldLock(f *fixture) {
	f.setEvictionPolicy("volatile-lru", 3)
	a, b := f.newTwoClientsAfterQuarantine()
	a.mustLockOnFirstThreeNodes(lease)
	f.evict(3)
	b.AttemptLock(plain)
}

// newTwoClientsAfterQuarantine returns two connected clients once all nodes vote. The wait is needed because a node is
// quarantined when it gets an eviction policy.
func (f *fixture) newTwoClientsAfterQuarantine() (a, b client) {
	a, b = f.newTwoClients()
	for range 3 {
		a.WithName("other").MustLock(plain).Unlock()
		b.WithName("other").MustLock(plain).Unlock()
		time.Sleep(ttl)
	}
	return a, b
}

const ampleMemory = 100 << 20

func (f *fixture) setEvictionPolicy(policy string, n int) {
	f.RequireNoError(f.db(n).Do(f.Ctx, "CONFIG", "SET", "maxmemory", ampleMemory).Err())
	f.RequireNoError(f.db(n).Do(f.Ctx, "CONFIG", "SET", "maxmemory-policy", policy).Err())
}

// evict lets node n run out of memory for a moment.
func (f *fixture) evict(n int) {
	f.RequireNoError(f.db(n).Do(f.Ctx, "CONFIG", "SET", "maxmemory", 1).Err())
	f.RequireNoError(f.db(n).Do(f.Ctx, "CONFIG", "SET", "maxmemory", ampleMemory).Err())
}
