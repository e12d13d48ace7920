package probe

// receiptSchedules deliver replies to the wrong commands (R21). Each is a plan.
var receiptSchedules = schedules{
	// A TryLock call on a held lock receives the reply that granted an earlier call. The plan continues for a second
	// after the fault, during which each client probes the node.
	"any receipt will do": func(f *fixture) {
		f.runPlanWithSeeds(`tier sim
			nodes 1
			clients 5
			names 2
			features try
			ttl 400ms
			maxttl 400ms
			calm on
			drift 0.01
			duration 1600ms
			guard on
			fencing on
			fault 50ms +500ms node 1 mix-up`)
	},
}
