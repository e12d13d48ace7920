package main

import "github.com/quorumlock/redlock/redlocktest"

// volatileLRU gives servers the eviction policy that is common on managed services.
var volatileLRU = redlocktest.Args("--maxmemory", "1gb", "--maxmemory-policy", "volatile-lru")

// callersSuite compares Do with redsync's defaults on one node, which is how most applications run.
func callersSuite(r *run) {
	redsync := candidate{"redsync", 1, typicalRedsync()}
	r.compareWithFirst([]candidate{redsync, {"`redlock`", 1, typicalRedlock}, {"Bare socket, same scripts", 1, openBareScripts}})
	r.compareWithFirst([]candidate{redsync, {"`redlock`, `volatile-lru`", 1, typicalRedlock}}, volatileLRU)
	r.note("Uncontended lock/unlock cycles per second on one node, as a ratio to redsync in the same round and under "+
		"the same eviction policy. Both libraries use default go-redis clients, a cancellable context and a blocking "+
		"call. %s", r.setupNote())
}

// compareWithFirst fills a row for each candidate except the first, which is the baseline of the ratios.
func (r *run) compareWithFirst(candidates []candidate, serverOptions ...redlocktest.Option) {
	report := func(callers int, all []series) {
		for i := 1; i < len(all); i++ {
			n := all[i].medians("rate", "cpu_us", "servers_us")
			n["ratio"] = all[i].ratio("rate", all[0])
			n["failed"] = all[i].sum("failed")
			const text = "${ratio.2}[ (${rate.0}/s; CPU ${cpu_us.0} + ${servers_us.0} µs)]|${failed.0} failed"
			r.set(candidates[i].name, plural(callers, "callers"), text, n)
		}
	}
	r.compare(candidates, []int{1, 2, 4, 8, 12, 16, 64}, report, serverOptions...)
}
