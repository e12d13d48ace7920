package ladder

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// Rung is one step of the ladder.
type Rung struct {
	Title string
	// Flaw says in a few words what goes wrong. It is empty for this library.
	Flaw string

	// shownBy is the name of the schedule that shows the flaw.
	shownBy string
	// single is the lock of a rung that uses one master. It is zero for the rungs that use a majority.
	single single
}

// Rungs returns all rungs, the lowest first.
func Rungs() []Rung {
	const freesNext = "a hold outlives its key, and its DEL frees the next holder's lock"
	return []Rung{
		{"SETNX, DEL", "the holder dies: locked for ever",
			"dies holding", single{acquire: key.setnx, release: key.del}},
		{"SETNX, then EXPIRE", "the client dies between the two: locked for ever",
			"dies acquiring", single{acquire: key.setnxThenExpire, release: key.del}},
		{"SETNX and EXPIRE in Lua, plain DEL", freesNext,
			"outlives its key, frees another's", single{acquire: key.setnxAndExpire, release: key.del}},
		{"SET NX PX, plain DEL", freesNext,
			"outlives its key, frees another's", single{acquire: key.setNxPx, release: key.del}},
		{"+ random value, GET then DEL", "the key expires between the compare and the delete, which frees the next holder's lock",
			"expires between compare and delete", single{acquire: key.setNxPx, release: key.getThenDel}},
		{"+ compare and delete in Lua", "a hold outlives its key: two holders",
			"outlives its key", single{acquire: key.setNxPx, release: key.compareAndDelete}},
		{"+ watchdog renewal", "the one master restarts empty or fails over: two holders",
			"restarts empty", single{acquire: key.setNxPx, release: key.compareAndDelete, renew: key.compareAndExpire}},
		{"a majority of five, without restart guard", "a node that voted restarts empty and votes again: two holders",
			"a voter restarts empty", single{}},
		{Title: "this library"},
	}
}

// nodes returns how many masters the rung uses.
func (r Rung) nodes() int {
	if r.single.acquire != nil {
		return 1
	}
	return 5
}

// Open returns the rung's Locker for one client process. A rung for one master uses only clients[0]. Locks have the
// given TTL unless a call asks for a Lease. The function close leaves the clients open.
//
// The last rung has the restart guard, so new masters vote only after Bootstrap or after one TTL.
func (r Rung) Open(clients []redis.UniversalClient, ttl time.Duration) (lock workload.Locker, close func(), err error) {
	if r.nodes() == 1 {
		r.single.db, r.single.ttl = clients[0], ttl
		return r.single, func() {}, nil
	}
	guard := redlock.WithMinQuarantine(ttl)
	if r.Flaw != "" {
		guard = redlock.WithoutRestartGuard()
	}
	l, err := redlock.New(clients, redlock.WithTTL(ttl), redlock.WithNodeTimeout(ttl/8), guard)
	return workload.Redlock{Locker: l}, func() { _ = l.Close() }, err
}
