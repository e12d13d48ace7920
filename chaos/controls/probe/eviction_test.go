package probe

import "time"

// evictions are the schedules in which a node loses a lock because its memory is full. In each, a holds the
// lock on nodes 1 to 3, node 3 evicts the key, and b tries to get the lock from nodes 3 to 5.
var evictions = schedules{
	"eviction unseen": evictHeldLock,
	"eviction unseen without the guard": func(w *world) {
		w.Guard = false
		evictHeldLock(w)
	},
	"eviction without a quarantine": func(w *world) {
		w.setPolicy("volatile-lru", 3)
		a, b := w.twoAfterQuarantine()
		a.onThree(lease)
		w.evict(3)
		time.Sleep(ttl / 4) // During this time the clients notice the eviction.
		b.Try(plain)
	},
	"policy read once": func(w *world) {
		w.Guard = false
		a, b := w.two()
		b.On("other").Gets(plain).Unlock() // Client b connects before the policy changes.
		w.setPolicy("volatile-lru", 3)
		time.Sleep(2 * time.Second)
		a.onThree(lease)
		w.evict(3)
		b.Try(plain)
	},
}

func evictHeldLock(w *world) {
	w.setPolicy("volatile-lru", 3)
	a, b := w.twoAfterQuarantine()
	a.onThree(lease)
	w.evict(3)
	b.Try(plain)
}

// twoAfterQuarantine returns two connected clients once all nodes vote. The wait is needed because a node is
// put in quarantine when it gets an eviction policy.
func (w *world) twoAfterQuarantine() (a, b client) {
	a, b = w.two()
	for range 3 {
		a.On("other").Gets(plain).Unlock()
		b.On("other").Gets(plain).Unlock()
		time.Sleep(ttl)
	}
	return a, b
}

const ampleMemory = 100 << 20

func (w *world) setPolicy(policy string, n int) {
	w.Check(w.db(n).Do(w.Ctx, "CONFIG", "SET", "maxmemory", ampleMemory).Err())
	w.Check(w.db(n).Do(w.Ctx, "CONFIG", "SET", "maxmemory-policy", policy).Err())
}

// evict lets node n run out of memory for a moment.
func (w *world) evict(n int) {
	w.Check(w.db(n).Do(w.Ctx, "CONFIG", "SET", "maxmemory", 1).Err())
	w.Check(w.db(n).Do(w.Ctx, "CONFIG", "SET", "maxmemory", ampleMemory).Err())
}
