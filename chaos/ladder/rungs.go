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
	Flaw  string // what goes wrong, in a few words; empty for none

	shownBy string // the name of a schedule
	single  single // of those on one master
}

// Rungs are all of them, the lowest first.
func Rungs() []Rung {
	const freesNext = "a hold outlives its key, and its DEL frees the next holder's lock"
	return []Rung{
		{"SETNX, DEL", "the holder dies: locked for ever",
			"dies holding", single{take: key.setnx, drop: key.del}},
		{"SETNX, then EXPIRE", "the client dies between the two: locked for ever",
			"dies acquiring", single{take: key.setnxThenExpire, drop: key.del}},
		{"SETNX and EXPIRE in Lua, plain DEL", freesNext,
			"outlives its key, frees another's", single{take: key.setnxAndExpire, drop: key.del}},
		{"SET NX PX, plain DEL", freesNext,
			"outlives its key, frees another's", single{take: key.setNxPx, drop: key.del}},
		{"+ random value, GET then DEL", "the key expires between the compare and the delete, which frees the next holder's lock",
			"expires between compare and delete", single{take: key.setNxPx, drop: key.getThenDel}},
		{"+ compare and delete in Lua", "a hold outlives its key: two holders",
			"outlives its key", single{take: key.setNxPx, drop: key.compareAndDelete}},
		{"+ watchdog renewal", "the one master restarts empty or fails over: two holders",
			"restarts empty", single{take: key.setNxPx, drop: key.compareAndDelete, renew: key.compareAndExpire}},
		{"a majority of five, without restart guard", "a node that voted restarts empty and votes again: two holders",
			"a voter restarts empty", single{}},
		{Title: "this library"},
	}
}

// nodes is how many masters it uses.
func (r Rung) nodes() int {
	if r.single.take != nil {
		return 1
	}
	return 5
}

// Open makes the lock of a rung for one client process: on the first of the masters, or on all.
// Without a Lease its locks have the TTL given. close leaves the clients open.
//
// The last rung is guarded: new masters vote after Bootstrap, or a TTL later.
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
