package controls

import "github.com/quorumlock/redlock/chaos/check"

// receiptControls break the rule that a reply carries a receipt, which identifies its request (R21).
var receiptControls = []Control{
	{
		Name:   "any receipt will do",
		Breaks: "a reply is accepted only if it carries the identifier of its own request",
		By:     check.DoubleGrant,
		Search: sim,
		Edits: []Edit{
			replace("internal/redis/wire/receipt.go", "return element == int64(r)", "number, _ := element.(int64); return number <= -receiptCount"),
		},
	},
}
