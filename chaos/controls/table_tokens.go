package controls

import "github.com/quorumlock/redlock/chaos/check"

// tokenControls break the rules that make fencing tokens increase, and that make a store reject an old token.
var tokenControls = []Control{
	{
		Name:   "unfenced store",
		Breaks: "the store checks fencing tokens (disabled in this control)",
		By:     check.LostUpdate,
		Search: sim,
	},
	{
		Name:   "no write-back",
		Breaks: "a majority of the nodes stores the token before the lock is returned",
		By:     check.TokenBack,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/claim/fence.go", "if majorityAgrees {", "if majorityAgrees || true {"),
		},
	},
	{
		Name:   "early floor",
		Breaks: "the lower bound for a node's tokens is read after its quarantine ends",
		By:     check.TokenBack,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/wire/lua/catchup/catch-up.lua",
				"if math.min(now, tonumber(ARGV[2])) / 1000 < epoch.admitted + wait + ARGV[3] then",
				"if now / 1000 < epoch.admitted + wait + ARGV[3] then"),
			replace("internal/redis/wire/lua/catchup/catch-up.lua",
				" or ARGV[2] / 1000 < epoch.admitted then",
				" then"),
			replace("internal/redis/wire/lua/catchup/catch-up.lua", "if elapsed < wait - 500 then", "if false then"),
			replace("internal/test/model/guard.go", ", surveyed < s.microsAfterAdmission(0):", ":"),
			replace("internal/test/model/guard.go",
				"case min(s.nowMicros(), surveyed) <",
				"case max(s.nowMicros(), surveyed) <"),
		},
	},
	{
		Name:   "floor of its own",
		Breaks: "a recovering node resumes issuing tokens above those of the other nodes",
		By:     check.TokenBack,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/catchupjob.go", "max(others.highestCounter, latestClock)", "survey.Now"),
		},
	},
	{
		Name:   "floor without a lead",
		Breaks: "if too few nodes can report their tokens, a recovering node resumes above every token that could have been issued",
		By:     check.TokenBack,
		Search: sim,
		Edits: []Edit{
			replace("internal/locker/fleet/catchupjob.go",
				"floorFromClocks(latestClock, max(others.highestCounter, own.TokenBound))",
				"latestClock"),
		},
	},
	{
		Name:   "Bootstrap without a lead",
		Breaks: "Bootstrap starts tokens above any that the nodes may have issued before they lost their data",
		By:     check.TokenBack,
		Edits: []Edit{
			replace("internal/locker/fleet/bootstrap.go",
				"floorFromClocks(latestClock+uint64(bootstrapMargin.Microseconds()), highestCounter)",
				"latestClock"),
		},
	},
	{
		Name:   "caught up alone",
		Breaks: "a client completes a node's recovery only if it can reach a majority of the nodes",
		By:     check.TokenRepeated,
		Edits: []Edit{
			replace("internal/locker/fleet/catchupjob.go", "if others.reachable+1 < a.group.Majority() {", "if false {"),
		},
	},
	{
		Name:   "permit below its floor",
		Breaks: "a permit acquired by handoff has a higher token than all permits granted before the call",
		By:     check.TokenBack,
		Edits: []Edit{
			replace("internal/locker/waiting/recipient.go", "n.Token > recipient.tokenFloor", "true"),
		},
	},
	{
		Name:   "hand-over without a token",
		Breaks: "a lock acquired by handoff has a token, even if the previous holder had none",
		By:     check.TokenMissing,
		Edits: []Edit{
			replace("internal/locker/acquire/grant.go", "fromNode.Token == 0", "false"),
		},
	},
}
