package fault

import (
	"strings"
	"testing"
)

// Each field is accepted at its limit. Beyond the limit it is rejected with a short error that names the field. The
// lines of each row are appended to a valid sim plan (5 nodes, 8 clients, a TTL of 1s), whose fields they override.
func TestLimits(t *testing.T) {
	const flush = "fault 1s node 1 flush\n"
	const maintenance = "work maintenance\nmaxpause 1s\n"
	const sentinel = "tier sentinel\nnodes 1\n"
	const directed = "tier nodes\nnames 1\nhold 1s\n"
	padding := strings.Repeat("\n", MaxPlanSize-len(basePlan(1).String()))
	for _, c := range []struct{ valid, invalid, wantErr string }{
		{"nodes 200", "nodes 201", "nodes 201: must be between 1 and 200"},
		{"clients 1000", "duration 1s\nclients 1001", "clients 1001: must be"},
		{"tier processes\nclients 100", "tier processes\nclients 101", "clients 101: must be between 1 and 100"},
		{"names 1000", "names 1001", "names 1001"},
		{"share 1000", "share 1001", "share 1001"},
		{"permits 1000", "permits 1001", "permits 1001"},
		{"patience 0s", "patience -1s", "patience -1s"},
		{"share 0", "share -1", "share -1"},
		{"ttl 24h", "ttl 25h", "ttl 25h"},
		{"ttl 1ms\nduration 1s", "ttl 999us\nduration 1s", "ttl 999µs"},
		{"ttl 24h\nduration 720h", "ttl 24h\nduration 721h", "duration 721h"},
		{"duration 2500s", "duration 2501s", "duration / ttl is 100040, but the maximum is 100000"},
		{"tier stack\nduration 500s", "tier stack\nduration 501s", "the maximum is 20000"},
		{"tier processes\nduration 25000s", "tier processes\nduration 25001s", "the maximum is 1000000"},
		{"rest 720h", "rest 721h", "rest 721h"},
		{"rest 0s", "rest -1s", "rest -1s"},
		{"maxttl 1000s", "maxttl 1001s", "maxttl 16m41s"},
		{"minquarantine 1000s", "minquarantine 1001s", "minquarantine 16m41s"},
		{"ttls 1s,1000s", "ttls 1s,1001s", "ttls 16m41s"},
		{"ttls 1s", "ttls 999ms", "ttls 999ms"},
		{"ttls 1s" + strings.Repeat(",1s", 999), "ttls 1s" + strings.Repeat(",1s", 1000), "1001 ttls"},
		{"longttl 1000s", "longttl 1001s", "longttl 16m41s"},
		{"longttl 1001ms", "longttl 1s", "above the MaxTTL of 1s"},
		{"tier stack\nlongttl 5s", "tier processes\nlongttl 5s", "supported only on the sim and stack tiers"},
		{"clients 3\nlongttl 5s", "clients 2\nlongttl 5s", "more than 2 clients"},
		{"longttl 5s", "longttl 5s\nttls 2s", "cannot be combined with ttls"},
		{"longttl 5s", "longttl 5s\nwork leader", `or "work leader"`},
		{maintenance, "work maintenance", `maxpause 0s: "work maintenance" requires`},
		{maintenance + "maxpause 19s", maintenance + "maxpause 20s", "less than the duration"},
		{"maxpause 0s", "maxpause 1s", `maxpause requires "work maintenance"`},
		{maintenance + "clients 3", maintenance + "clients 2", "2 of them contend"},
		{maintenance, maintenance + "rest 1s", "cannot be combined with the ttls or rest fields"},
		{maintenance, maintenance + "ttls 2s", "cannot be combined with the ttls or rest fields"},
		{sentinel + maintenance + "longttl 5s", sentinel + "longttl 5s", `with "work maintenance" on the cluster and sentinel tiers`},
		{sentinel, sentinel + "nodes 3", "nodes 3: must be 1 on the sentinel tier"},
		{sentinel, sentinel + "rates 1", "rates are not supported on the sentinel tier"},
		{"features fair,sets", "features fair,stes", `features "stes": each must be one of shared,permits,`},
		{"tier stack\nfeatures fair", "tier processes\nfeatures fair", "features are supported only on the sim and stack tiers"},
		{"tier stack\nroutine on", "tier processes\nroutine on", "the routine field is supported only on the sim and stack tiers"},
		{"work cron\nfeatures fair", "work leader\nfeatures fair", `features cannot be combined with "work leader"`},
		{"tier stack\nnamespace shop:", "namespace shop:", "namespace and eviction are supported only on the stack tier"},
		{"tier stack\neviction allkeys-lru", "tier stack\neviction lru", `eviction "lru": must be volatile-lru or allkeys-lru`},
		{directed + "hold 720h", directed + "hold 721h", "hold 721h"},
		{directed, directed + "tier sim", `hold requires "tier nodes"`},
		{directed, directed + "names 2", `and "names 1"`},
		{directed, directed + "work shared", "cannot be combined with the work field"},
		{"drift 0.99", "drift 1", "drift 1"},
		{"drift 0", "drift NaN", "drift NaN"},
		{"rates 0.01,1,1,1,100", "rates 0,1,1,1,1", "rates 0"},
		{"rates 1,1,1,1,1", "rates 1,1,1,1,Inf", "rates +Inf"},
		{"persist everysec", "persist evrysec", `persist "evrysec": must be one of none, everysec, always`},
		{"work shared", "work shraed", `work "shraed"`},
		{"guard off", "guard of", "guard: must be on or off"},
		{"fencing off", "fencing no", "fencing: must be on or off"},
		{"tier mine", "tier \x1b[2J", `tier "\x1b[2J"`},
		{"tier " + strings.Repeat("x", 64), "tier " + strings.Repeat("x", 65), "at most 64 bytes"},
		{"fault 720h node 1 flush", "fault 721h node 1 flush", ": start time"},
		{"fault 1s +720h node 1 cut", "fault 1s +721h node 1 cut", ": duration"},
		{"fault 1s node 1 jump -720h", "fault 1s node 1 jump -721h", ": clock step"},
		{"fault 1s +1s node 1 slow 0s", "fault 1s +1s node 1 slow -1s", ": delay"},
		{"fault 1s client all sleep 720h", "fault 1s client all sleep 721h", ": delay"},
		{"fault 1s client all set-maxttl 1000s", "fault 1s client all set-maxttl 1001s", ": MaxTTL"},
		{"fault 1s node 1,2 flush", "fault 1s node 1,1 flush", "listed twice"},
		{"fault 1s +1s node ? cut on extend after 5", "fault 1s +1s node ? cut on extend after 6", "the plan has only 5 nodes"},
		{strings.Repeat(flush, MaxFaults), strings.Repeat(flush, MaxFaults+1), "10001 faults"},
		{strings.Repeat("#", MaxLineSize), strings.Repeat("#", MaxLineSize+1), "line 13: length exceeds 4096 bytes"},
		{padding, padding + "\n", "size exceeds 1 MiB"},
		{"", strings.Repeat("fault 1s node 9 flush\n", 1000), "the plan has only 5 nodes"},
	} {
		if _, err := ParsePlan(basePlan(1).String() + c.valid); err != nil {
			t.Errorf("%.50q: %v", c.valid, err)
		}
		_, err := ParsePlan(basePlan(1).String() + c.invalid)
		if err == nil || !strings.Contains(err.Error(), c.wantErr) || len(err.Error()) > 1000 {
			t.Errorf("%.50q: error %.1100v, want a short one with %q", c.invalid, err, c.wantErr)
		}
	}
}

// Leases require a LongTTL and a workload that supports them. WithWork disables them for any other workload.
func TestLeases(t *testing.T) {
	const plan = "tier sim\nnodes 3\nclients 3\nnames 1\nttl 4s\nduration 8s\nleases on\n"
	for lines, want := range map[string]string{"": "the leases field requires longttl", "longttl 1h\nwork any": "the leases field requires exclusive locks"} {
		if _, err := ParsePlan(plan + lines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want one with %q", lines, err, want)
		}
	}
	p, err := ParsePlan(plan + "longttl 1h")
	if err != nil {
		t.Fatal(err)
	}
	for work, keepsLeases := range map[string]bool{"permits": true, "any": false, MinHoldWork: false} {
		changed, err := ParsePlan(p.WithWork(work).String())
		if err != nil || changed.Leases != keepsLeases || (changed.LongTTL > 0) != keepsLeases {
			t.Errorf("work %s: %v\n%v", work, err, changed)
		}
	}
}
