package sim

import (
	"testing"

	"github.com/quorumlock/redlock/chaos/check"
)

// Two of three nodes are partitioned for a whole TTL. The checkers report a FailOnNoQuorum call that keeps waiting.
// The plan is fixed because few generated plans have an outage that is long enough to expose such a call.
func TestFailOnNoQuorumDuringLongOutage(t *testing.T) {
	for name, tier := range map[string]string{"sim": "tier sim\ncalm on", "stack": "tier stack"} {
		t.Run(name, func(t *testing.T) {
			r := Run(t, mustParsePlan(t, tier+`
				nodes 3
				clients 3
				names 2
				ttl 5s
				maxttl 5s
				duration 7s
				features joined,failonnoquorum,forceunlock
				fault 2s +5s node 1,2 cut`))
			if r.Err != nil {
				t.Fatal(r.Err)
			}
			for _, finding := range check.Records(r.Header, r.Records, check.Tally{}).Violations() {
				t.Error(finding.Text)
			}
		})
	}
}
