package probe

// receipts are the schedules in which commands get the replies to others (R21). Each is a plan.
var receipts = schedules{
	// A try of a held name gets the reply that has granted an earlier call. The plan goes on for a second after the
	// fault, in which each client probes the node.
	"any receipt will do": func(w *world) {
		w.playSeeds(`tier sim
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
