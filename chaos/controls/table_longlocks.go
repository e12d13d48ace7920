package controls

import "github.com/quorumlock/redlock/chaos/check"

// longLockControls break the rules by which a lock with a TTL above the MaxTTL survives restarts (R19).
var longLockControls = []Control{
	{
		Name:   "no copy",
		Breaks: "a restarted node receives a copy of the long locks before it votes",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "if req.LongLockTTL == 0 {", "if true {"),
		},
	},
	{
		Name:   "copy from one source",
		Breaks: "long locks are copied from enough voting nodes to intersect every majority",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "return voters[:a.requiredVoters()]", "return voters[:1]"),
		},
	},
	{
		Name:   "grants not listed",
		Breaks: "a node that grants a lock whose TTL exceeds the MaxTTL records it in its list of long locks",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/redis/wire/lua/vote/guard.lua", "epoch.floor, epoch.max_ttl", "epoch.floor, math.huge"),
		},
	},
	{
		Name:   "copies not listed",
		Breaks: "a node adds copied long locks to its own list, so that other nodes can copy them in turn",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/wire/lua/longlocks/copy-long-locks.lua", "  list_long_lock(key, value, ttl, ARGV[4])", ""),
			replace("internal/test/model/longlocks.go", "s.listLongLock(lock.Key, lock.Value, ttl)", ""),
		},
	},
	{
		Name:   "renewals not listed",
		Breaks: "extending a lock beyond the MaxTTL adds it to the list of long locks",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/extend.lua", "    list_long_lock(key, value, ttl, ARGV[6])", ""),
			replace("internal/test/model/locks.go", "s.listLongLock(req.Key, req.Value, toMillis(req.TTL))", ""),
		},
	},
	{
		Name:   "long renewal in quarantine",
		Breaks: "a non-voting node does not confirm extensions longer than the MaxTTL",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/extend.lua", "(is_long or not left) and vote_once()", "not left and vote_once()"),
		},
	},
	{
		Name:   "no wait for a silent node",
		Breaks: "if an unresponsive node prevents long locks from being copied, the restarted node waits for the locks to expire",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "req.LongLockStep = protocol.WaitOutLongLocks", ""),
		},
	},
	{
		Name:   "long locks waited out",
		Breaks: "a restarted node waits for long locks to expire only if it cannot copy them",
		By:     check.Stuck,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "if plan.sources == nil {", "if true {"),
		},
	},
	{
		Name:   "released long lock kept",
		Breaks: "a restarted node discards long locks that were released on the other nodes",
		By:     check.Left,
		Edits: []Edit{
			replace("internal/locker/fleet/copy.go", "return j.write(released)", "return j.write(released[:0])"),
			replace("internal/locker/fleet/tombstones.go", "ended = append(ended, locks[k])", "_ = k"),
		},
	},
	{
		Name:   "loss of a long lock unseen",
		Breaks: "if all nodes lose a long lock, its holder is notified within the quarantine period",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/held/longlocks.go", "l.scheduleCheckIfLong(now, isUrgent)", "_, _ = l, now"),
		},
	},
}
