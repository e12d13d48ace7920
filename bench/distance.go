package main

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
)

// distanceSuite measures one goroutine with the network latency of another availability zone. On loopback, CPU time
// would dominate the result.
func distanceSuite(r *run) {
	const trip = time.Millisecond
	fleet := startFleet(5)
	defer fleet.Close()
	bootstrapAMinuteAgo(fleet, nil)
	var addrs, urls []string
	for _, n := range fleet.Nodes() {
		proxy := startDelayProxy(n.Addr(), trip)
		defer proxy.Close()
		addrs = append(addrs, proxy.Addr().String())
		urls = append(urls, "redis://"+proxy.Addr().String())
	}
	connect := func() (clients []redis.UniversalClient) {
		for _, addr := range addrs {
			clients = append(clients, redis.NewClient(tunedOptions(addr)))
		}
		return clients
	}
	columns := []string{"`redlock`", "redsync", baselineName}
	subjects := []subject{
		newRedlockSubject(must(redlock.Open(urls))),
		newRedsyncSubject(connect()),
		newRedsyncSubject(connect(), failFast),
	}
	for i := range subjects {
		subjects[i].fleet = fleet
		defer subjects[i].close()
	}
	r.compareSubjects(subjects, []int{1}, func(_ int, all []series) {
		base := all[len(all)-1]
		for i, s := range all {
			n := numbers{"rate": s.median("rate"), "ratio": s.ratio("rate", base), "failed": s.sum("failed")}
			r.set("1 goroutine, five nodes 1 ms away", columns[i], rateAndRatio, n)
		}
	})
	r.note("Lock/unlock cycles per second. Values in parentheses are ratios to %s in the same round. A proxy adds %v "+
		"to each round trip. %s",
		baselineName, trip, r.setupNote())
}
