package ladder

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// Rung is one lock design in the ladder.
type Rung struct {
	Title string
	// Flaw briefly describes how the design fails. It is empty for this library.
	Flaw string

	// exposedBy is the name of the schedule that shows the flaw.
	exposedBy string
	// single is the lock of a rung that uses one master. It is zero for the rungs that use a majority.
	single single
}

// Rungs returns all rungs, starting with the simplest.
func Rungs() []Rung {
	const freesNext = "the key expires while the holder is still working, and that holder's DEL releases the next holder's lock"
	return []Rung{
		{"SETNX, DEL", "if the holder crashes, the lock is never released",
			"the holder crashes", single{acquire: key.setnx, release: key.del}},
		{"SETNX, then EXPIRE", "if the client crashes between the two commands, the lock never expires",
			"a client crashes during acquisition", single{acquire: key.setnxThenExpire, release: key.del}},
		{"SETNX and EXPIRE in Lua, plain DEL", freesNext,
			"a holder unlocks after its key has expired", single{acquire: key.setnxAndExpire, release: key.del}},
		{"SET NX PX, plain DEL", freesNext,
			"a holder unlocks after its key has expired", single{acquire: key.setNxPx, release: key.del}},
		{"+ random value, GET then DEL", "the key expires between GET and DEL, so DEL releases the next holder's lock",
			"the key expires between compare and delete", single{acquire: key.setNxPx, release: key.getThenDel}},
		{"+ compare and delete in Lua", "the key expires while the holder is still working, so a second client acquires the lock",
			"the key expires while the lock is in use", single{acquire: key.setNxPx, release: key.compareAndDelete}},
		{"+ watchdog renewal", "the only master restarts without data or fails over, so a second client acquires the lock",
			"a server restarts without data", single{acquire: key.setNxPx, release: key.compareAndDelete, renew: key.compareAndExpire}},
		{"a majority of five, without restart guard",
			"a node that granted the lock restarts without data and votes again, so a second client acquires the lock",
			"a member of the quorum restarts without data", single{}},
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

// Open returns a Locker that implements the rung for one client process. Single-server designs use only clients[0].
// Locks use the given TTL unless a call specifies a Lease. The returned close function does not close the clients.
//
// The last rung uses the restart guard, so new masters do not vote until Bootstrap is called or one TTL has elapsed.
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
