package controls

import "github.com/quorumlock/redlock/chaos/check"

// windowControls break the rules by which several batches on one connection have the effect of one long batch.
var windowControls = []Control{
	{
		Name:   "written in any order",
		Breaks: "a batch is sent only after the previous batch has been written",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/transport/pace.go", "== stageAwaitingResults",
				"== stageAwaitingResults || win.last().stage == stageWriting"),
		},
	},
	{
		// The schedule catches this control when a batch is repeated ahead of an earlier one. It does not detect a
		// reply that is only delivered early, because that leaves no key behind in this schedule.
		Name:   "delivered in any order",
		Breaks: "a batch is neither retried nor delivered ahead of an earlier batch",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/transport/roundtrip.go", "!w.awaitTurn(connErr)", "false"),
		},
	},
	{
		// The edit resends requests early only if the connection still works. If a batch replaced a connection that
		// later batches still use, the library would crash before any check could report a finding.
		Name:   "resent alone",
		Breaks: "a batch is merged with all later batches before any of its requests is resent",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/transport/roundtrip.go", "if w.hasOpenRequests(connErr) {",
				"if connErr == nil && w.hasOpenRequests(nil) { connErr = w.sendOtherEncodings(w.sent) }; "+
					"if w.hasOpenRequests(connErr) {"),
		},
	},
	{
		// After a broken connection, the batches are repeated in order on a new one. But the acquire that was
		// sent on the old connection may still reach the server after the release, and set the key again.
		Name: "first copy forgotten",
		Breaks: "if an acquire request is retried on a new connection, its release is " +
			"repeated, because the original request may still arrive",
		By:     check.Left,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/transport/repeat.go", "c.repeated && c.maySetKey()", "false"),
		},
	},
}
