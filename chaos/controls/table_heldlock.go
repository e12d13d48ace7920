package controls

import "github.com/quorumlock/redlock/chaos/check"

// heldLockControls break the rules about held locks: their handles, their kinds and their release.
var heldLockControls = []Control{
	{
		Name:   "DEL without compare",
		Breaks: "a release deletes a key only if it contains the caller's lock value",
		By:     check.DoubleGrant,
		Search: stack,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/release.lua", "elseif holder ~= value then", "elseif not holder then"),
		},
	},
	{
		Name:   "no roll-back",
		Breaks: "a failed acquisition is rolled back on every node that may have granted it",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/claim/release.go",
				"if !isLong && !c.presence.May(i) {",
				"if !isLong && !c.presence.May(i) || !c.becameLock {"),
			replace("internal/locker/claim/bid.go", "if mustReleaseAgain {", "if mustReleaseAgain && c.becameLock {"),
		},
	},
	{
		Name:   "a minority is left",
		Breaks: "Unlock releases the lock on all nodes, not only on a majority",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/claim/release.go",
				"if !isLong && !c.presence.May(i) {",
				"if c.becameLock && i >= quorum.Majority(len(known)) {\n"+
					"known[i] = quorum.Granted\n"+
					"} else if !isLong && !c.presence.May(i) {"),
		},
	},
	{
		Name:   "keys go with the loss",
		Breaks: "the keys of a lost lock remain on the nodes until the last expiry time that Until reported to the holder",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/held/state.go",
				"if expired {\n\t\tl.releaseKeys()",
				"if expired || true {\nl.releaseKeys()"),
		},
	},
	{
		Name:   "lost and left",
		Breaks: "Unlock of a lost lock returns only after the release has been sent",
		By:     check.Left,
		Edits: []Edit{
			replace("internal/locker/held/unlock.go", "h.lock.awaitReleaseOfLostLock(ctx)", ""),
		},
	},
	{
		Name:   "Do goes on",
		Breaks: "the context that Do passes to its callback is cancelled when the lock is lost",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/held/state.go", "\t\tcancel(cause)", "_ = cancel"),
		},
	},
	{
		Name:   "MaxHold unheeded",
		Breaks: "a lock is not renewed after its MaxHold",
		By:     check.Stuck,
		Edits: []Edit{
			replace("internal/locker/held/lock.go", "if a.Options.MaxHold > 0 {", "if false {"),
		},
	},
	{
		Name:   "detached and forgotten",
		Breaks: "a late message from a node does not release a lock that was detached",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/claim/claim.go",
				"time.AfterFunc(",
				"r.subscriptions.Unregister(c.Value())\ntime.AfterFunc("),
		},
	},
	{
		Name:   "inner handle forgotten",
		Breaks: "a reentrant lock is released only when its last handle is unlocked",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/held/unlock.go", "h.endWhileLockIsHeld()", "l.releaseKeys()\nh.endWhileLockIsHeld()"),
		},
	},
	{
		Name:   "outer handle forgotten",
		Breaks: "unlocking an inner handle leaves the lock held for the outer handle",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/held/unlock.go",
				"l.removeHandle(); !last {",
				"l.removeHandle(); !last && func() bool { _, isNested := h.ctx.(nestedContext); return !isNested }() {"),
		},
	},
	{
		Name:   "MinHold unheeded",
		Breaks: "a released lock remains unavailable until its MinHold has elapsed",
		By:     check.EarlyGrant,
		Search: stack,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/release-to-placeholder.lua",
				"redis.call('SET', key, placeholder, 'PX', ttl)",
				"redis.call('DEL', key)"),
		},
	},
	{
		Name:   "MinHold without end",
		Breaks: "a lock becomes available when its MinHold has elapsed",
		By:     check.Stuck,
		Search: stack,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/release-to-placeholder.lua",
				"redis.call('SET', key, placeholder, 'PX', ttl)",
				"redis.call('SET', key, placeholder)"),
		},
	},
	{
		Name:   "MinHold on a minority",
		Breaks: "Unlock confirms a MinHold only if a majority of the nodes store the placeholder key",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/claim/minhold.go", "if m.placed < group.Majority() {", "if m.placed < 0 {"),
		},
	},
	{
		Name:   "MinHold of a lost lock",
		Breaks: "releasing a lost lock does not leave a placeholder key",
		By:     check.Left,
		Edits: []Edit{
			replace("internal/locker/claim/minhold.go", "if m.outcome == quorum.Held {", "if false {"),
		},
	},
	{
		Name:   "readers without expiry",
		Breaks: "a crashed reader blocks writers for no longer than its TTL",
		By:     check.Stuck,
		Search: stack,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/readers.lua",
				"  local readers, last = readers_key(key),",
				"  ttl = 1e9\n  local readers, last = readers_key(key),"),
		},
	},
	{
		Name:   "Downgrade in two steps",
		Breaks: "no other writer can acquire the lock during a Downgrade",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/claim/downgrade.go",
				"b.Send()\n\twriter.endReleaseDelay()",
				"writer.endReleaseDelay()\nwriter.Release(nil)\nb.Request.Op = protocol.OpAcquire\nb.Send()"),
		},
	},
	{
		Name:   "half a Downgrade left",
		Breaks: "Unlock also releases the keys that an unfinished Downgrade has set",
		By:     check.Left,
		Edits: []Edit{
			replace("internal/locker/held/unlock.go", "downgrade.Release(nil)", ""),
			replace("internal/locker/held/unlock.go", "cmp.Or(l.downgradeClaim, l.claim)", "cmp.Or(l.claim)"),
		},
	},
	{
		Name:   "counter semaphore",
		Breaks: "a permit occupies the same slot on all nodes, rather than any free slot on each node",
		By:     check.TooMany,
		Search: stack,
		Edits: []Edit{
			replace("internal/redis/wire/lua/locks/acquire.lua",
				"local admits_readers = false",
				"local admits_readers = false\n"+
					"  for slot = 0, 1 do\n"+
					"    local any = string.gsub(key, ':permit:%d$', ':permit:' .. slot)\n"+
					"    if redis.call('EXISTS', any) == 0 then\n"+
					"      key = any\n"+
					"      break\n"+
					"    end\n"+
					"  end"),
		},
	},
	{
		Name:   "one permit too many",
		Breaks: "TryAcquire grants no more permits than the semaphore has",
		By:     check.TooMany,
		Edits: []Edit{
			replace("internal/locker/acquire/semaphore.go",
				"options.DisableWaiting()\n\tc := s.newCall(ctx, options, 1)",
				"options.DisableWaiting()\nc := s.newCall(ctx, options, 1)\nc.semaphore = new(s.acquirer.Semaphore(s.name, s.slots.Permits+1))"),
		},
	},
	{
		Name:   "permits for a lock",
		Breaks: "holding a permit is not treated as holding a lock with the semaphore's name, even with Reentrant",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("internal/locker/held/context.go", "permit: l.permits > 0", "permit: false"),
		},
	},
}
