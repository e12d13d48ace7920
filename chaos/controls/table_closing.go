package controls

import "github.com/quorumlock/redlock/chaos/check"

// closingControls break the rule that only Unlock frees a lock, even while an application shuts down.
var closingControls = []Control{
	{
		Name:   "Close frees a held lock",
		Breaks: "a lock that is still held when Close stops waiting for Unlock is left to expire",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/held/byvalue.go", "return l.claim.MinHold() == nil", "return false"),
		},
	},
	{
		Name:   "Close does not wait",
		Breaks: "Close waits for the holders to unlock, so that their keys need not expire",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/engine/shutdown.go", "\te.awaitUnlocks()\n", ""),
		},
	},
	{
		Name:   "Close stops renewing",
		Breaks: "a held lock is renewed while Close waits for Unlock",
		By:     check.LostLock,
		Edits: []Edit{
			replace("internal/locker/held/closing.go", "\tl.interruptedAt = l.now()\n", "l.interruptedAt = l.now()\nl.renewal.stopsAt = l.now()\n"),
		},
	},
	{
		Name:   "Close hides a held lease",
		Breaks: "Close names the locks that it leaves to expire",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/held/closing.go", "names = append(names, l.nameOnNodes())\n\t\t\tlast.Err", "last.Err"),
		},
	},
	{
		Name:   "MinHold hides a lease",
		Breaks: "Close names a lease that outlasts its running MinHold by more than the MaxTTL",
		By:     check.Left,
		Edits: []Edit{
			replace("internal/locker/held/closing.go", "endsTooLate := l.isLease &&", "endsTooLate := false &&"),
		},
	},
	{
		Name:   "Close drops a MinHold",
		Breaks: "Close writes a placeholder for a lock that was not unlocked, if its MinHold outlasts its key",
		By:     check.EarlyGrant,
		Edits: []Edit{
			replace("internal/locker/held/unlock.go", "if validity <= 0 ||", "if true ||"),
		},
	},
	{
		Name:   "leader resigns early",
		Breaks: "on shutdown, a leader resigns only after OnStoppedLeading has returned",
		By:     check.DoubleGrant,
		Edits: []Edit{
			replace("leader/run.go", "if c.OnStoppedLeading != nil {", "_ = t.Resign(context.WithoutCancel(ctx))\nif c.OnStoppedLeading != nil {"),
		},
	},
}
