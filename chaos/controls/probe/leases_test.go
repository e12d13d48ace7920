package probe

// leaseSchedules check that a crashed waiter does not block a lock for its whole one-hour lease. Each is a plan.
var leaseSchedules = schedules{
	// Three of fourteen clients are partitioned and then killed. Only four clients hold a permit, so some of the three
	// are waiting.
	"hands over the whole lease": func(f *fixture) {
		f.runPlan(`tier sim
			nodes 3
			clients 16
			share 1
			names 1
			work permits
			permits 4
			ttl 4s
			maxttl 4s
			longttl 1h
			leases on
			calm on
			drift 0.01
			duration 5s
			guard on
			fencing on
			fault 2s +2s client 3 part 1,2,3
			fault 2.001s +2s client 4 part 1,2,3
			fault 2.002s +2s client 5 part 1,2,3
			fault 3.9s client 3 kill-client
			fault 3.901s client 4 kill-client
			fault 3.902s client 5 kill-client`)
	},
}
