package controls

import "github.com/quorumlock/redlock/chaos/check"

// longLockControls break the rules by which a lock with a TTL above the MaxTTL survives restarts (R19).
var longLockControls = []Control{
	{
		Name:   "no copy",
		Breaks: "a restarted node gets a copy of the long locks before it votes",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "if req.LongLockTTL == 0 {", "if true {"),
		},
	},
	{
		Name:   "copy from one source",
		Breaks: "long locks are copied from so many voters that every majority includes one",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "return voters[:a.requiredVoters()]", "return voters[:1]"),
		},
	},
	{
		Name:   "grants not listed",
		Breaks: "a lock with a longer TTL than the MaxTTL is listed on the nodes that grant it",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/redis/wire/lua/lib/guard.lua", "epoch.floor, epoch.max_ttl", "epoch.floor, math.huge"),
		},
	},
	{
		Name:   "copies not listed",
		Breaks: "a node lists the long locks that it gets by a copy, so that it can pass them on",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/wire/lua/copylong.lua", "  list_long_lock(key, value, ttl, ARGV[4])", ""),
			replace("internal/test/model/longlocks.go", "s.listLongLock(lock.Key, lock.Value, ttl)", ""),
		},
	},
	{
		Name:   "renewals not listed",
		Breaks: "an extension for longer than the MaxTTL lists its lock",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/wire/lua/extend.lua", "    list_long_lock(key, value, ttl, ARGV[6])", ""),
			replace("internal/test/model/locks.go", "s.listLongLock(req.Key, req.Value, toMillis(req.TTL))", ""),
		},
	},
	{
		Name:   "long renewal in quarantine",
		Breaks: "a node that does not vote confirms no extension for longer than the MaxTTL",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/redis/wire/lua/extend.lua", "(is_long or not left) and vote_once()", "not left and vote_once()"),
		},
	},
	{
		Name:   "no wait for a silent node",
		Breaks: "a node that gets no copy, because another is silent, waits until the long locks have expired",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "req.LongLockStep = protocol.WaitOutLongLocks", ""),
		},
	},
	{
		Name:   "long locks waited out",
		Breaks: "a restarted node waits for long locks only if it cannot get a copy",
		By:     check.Stuck,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/longlocks.go", "if plan.sources == nil {", "if true {"),
		},
	},
	{
		Name:   "released long lock kept",
		Breaks: "a restarted node keeps no long lock that the other nodes have released",
		By:     check.Left,
		Edits: []Edit{
			replace("internal/locker/fleet/copy.go", "return j.write(released)", "return j.write(released[:0])"),
			replace("internal/locker/fleet/tombstones.go", "ended = append(ended, entries[k])", "_ = k"),
		},
	},
	{
		Name:   "loss of a long lock unseen",
		Breaks: "the holder of a long lock learns within the quarantine that all its nodes have lost it",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/held/longlocks.go", "l.scheduleCheckIfLong(now, isUrgent)", "_, _ = l, now"),
		},
	},
}
