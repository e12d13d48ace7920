package fleetmodel

import (
	"cmp"
	"os"
	"strings"
	"testing"
)

var (
	shortClient     = clientConfig{name: "short", ttl: 1}
	mediumClient    = clientConfig{name: "mid", ttl: 2, renewalTTLs: []uint8{2}}
	longClient      = clientConfig{name: "long", ttl: 3, renewalTTLs: []uint8{3}}
	growingClient   = clientConfig{name: "grows", ttl: 2, renewalTTLs: []uint8{2, 3}}
	usesABC         = clientConfig{name: "old list", ttl: 3, renewalTTLs: []uint8{3}}
	usesABD         = clientConfig{name: "new list", ttl: 1, nodes: "ABD", afterRemovalOf: "C"}
	usesABDTooEarly = clientConfig{name: "new list", ttl: 1, nodes: "ABD"}
	usesADE         = clientConfig{name: "newest list", ttl: 1, nodes: "ADE", afterRemovalOf: "BC"}

	// These are the values to which an operator may set the MaxTTL.
	raised           = []uint8{3}
	lowered          = []uint8{1}
	loweredAndRaised = []uint8{1, 3}

	anyLoss     = []loss{losesAll, losesLastGrants, loadsSnapshot, losesNothing, losesEpoch}
	allDataLost = []loss{losesAll}
)

// A slow case runs only with REDLOCK_TEST_LONG=1.
const quick, slow = false, true

// A testCase defaults to three nodes, a minQuarantine of 1, and the clients longClient and shortClient.
type testCase struct {
	name string
	slow bool
	config
}

// With all rules in place, no reachable state has two holders, and every client holds the lock in some state.
func TestMutualExclusion(t *testing.T) {
	searchEach(t, []testCase{
		{"mixed TTLs", quick, config{maxTTL: 3, losses: anyLoss}},
		{"three TTLs", slow, config{maxTTL: 3, losses: anyLoss, clients: []clientConfig{longClient, mediumClient, shortClient}}},
		{"MaxTTL raised", slow, config{maxTTL: 1, maxTTLChanges: raised, losses: anyLoss}},
		{"MaxTTL raised, and a holder extends for longer", slow, config{maxTTL: 2, maxTTLChanges: raised, losses: allDataLost, clients: []clientConfig{growingClient, shortClient}}},
		{"MaxTTL raised, and catch-ups overlap", slow, config{maxTTL: 1, maxTTLChanges: raised, losses: allDataLost, concurrentCatchUps: true}},
		{"MaxTTL lowered", slow, config{maxTTL: 3, maxTTLChanges: lowered, losses: anyLoss}},
		{"MaxTTL lowered, and renewals are lost", slow, config{maxTTL: 3, maxTTLChanges: lowered, losses: []loss{losesLastRenewal}}},
		{"MaxTTL lowered and raised", slow, config{maxTTL: 3, maxTTLChanges: loweredAndRaised, losses: allDataLost}},
		{"five nodes", slow, config{nodes: 5, maxTTL: 2, losses: allDataLost, clients: []clientConfig{mediumClient, shortClient}}},
		{"all lose the last grants", quick, config{maxTTL: 3, losses: []loss{losesLastGrants}, majorityRestarts: true, unreachableNodes: true}},
		{"all lose the last grants, MaxTTL raised", slow, config{maxTTL: 1, maxTTLChanges: raised, losses: []loss{losesLastGrants}, majorityRestarts: true}},
		{"all lose the last grants, MaxTTL lowered", slow, config{maxTTL: 2, maxTTLChanges: lowered, losses: []loss{losesLastGrants}, majorityRestarts: true, clients: []clientConfig{mediumClient, shortClient}}},
		{"all lose everything, no lock above the minimum quarantine", slow, config{maxTTL: 2, minQuarantine: 2, losses: allDataLost, majorityRestarts: true, unreachableNodes: true, clients: []clientConfig{growingClient, shortClient}}},
		{"one restarts, one is unreachable", slow, config{maxTTL: 3, losses: anyLoss, unreachableNodes: true}},
		{"a node is replaced", quick, config{maxTTL: 3, losses: allDataLost, clients: []clientConfig{usesABC, usesABD}}},
		{"a node is replaced during a raise", slow, config{maxTTL: 1, maxTTLChanges: raised, losses: allDataLost, clients: []clientConfig{usesABC, usesABD}}},
		{"two nodes are replaced", slow, config{maxTTL: 3, losses: allDataLost, clients: []clientConfig{usesABC, usesABD, usesADE}}},
	}, func(t *testing.T, cfg config, r Result) {
		switch {
		case r.Violation != "":
			t.Error("two clients hold the lock")
		case !r.Complete:
			t.Error("the search reached the state limit")
		case r.Goals != 1<<len(cfg.clients)-1:
			t.Errorf("not every client acquired the lock: bit mask %03b", r.Goals)
		}
	})
}

// The search must find two holders in each of these cases. A "mutation" removes one rule to show that the rule is
// necessary. A "mistake" is an operator error, and a "limit" is a known limitation of the design.
func TestUnsafeCasesHaveTwoHolders(t *testing.T) {
	searchEach(t, []testCase{
		{"mutation: a node does not adopt its peers' MaxTTL", quick, config{maxTTL: 3, losses: allDataLost, mutation: ignorePeerMaxTTL}},
		{"mutation: no limit on an acquire round", quick, config{maxTTL: 1, maxTTLChanges: raised, losses: allDataLost, mutation: noAcquireLimit}},
		{"mutation: no limit on a renewal round", slow, config{maxTTL: 3, maxTTLChanges: loweredAndRaised, losses: allDataLost, mutation: noRenewalLimit}},
		{"mutation: a catch-up forgets the former MaxTTL", slow, config{maxTTL: 1, maxTTLChanges: raised, losses: []loss{losesLastGrants}, majorityRestarts: true, mutation: catchUpForgetsFormerTTL}},
		{"mutation: lowering forgets the former MaxTTL", quick, config{maxTTL: 3, maxTTLChanges: lowered, losses: allDataLost, mutation: loweringForgetsFormerTTL}},
		{"mutation: renewals do not prolong the former MaxTTL", quick, config{maxTTL: 3, maxTTLChanges: lowered, losses: allDataLost, mutation: renewalForgetsFormerTTL}},
		{"mutation: renewals are not checked", quick, config{maxTTL: 2, losses: []loss{loadsSnapshot}, majorityRestarts: true, clients: []clientConfig{growingClient, shortClient}, mutation: noRenewalCheck}},
		{"mistake: a node is replaced while it runs", quick, config{maxTTL: 3, clients: []clientConfig{usesABC, usesABDTooEarly}}},
		{"limit: all lose everything, a lock above the minimum quarantine", quick, config{maxTTL: 3, losses: allDataLost, majorityRestarts: true}},
		{"limit: all come back from before a raise", quick, config{maxTTL: 1, maxTTLChanges: raised, losses: []loss{loadsSnapshot}, majorityRestarts: true}},
		{"limit: MaxTTL raised, one restarts, one is unreachable", quick, config{maxTTL: 1, maxTTLChanges: raised, losses: allDataLost, unreachableNodes: true}},
		{"limit: MaxTTL lowered, one restarts, one is unreachable", quick, config{maxTTL: 3, maxTTLChanges: lowered, losses: allDataLost, unreachableNodes: true}},
		{"limit: MaxTTL lowered, all lose the last renewal", slow, config{maxTTL: 3, maxTTLChanges: lowered, losses: []loss{losesLastRenewal}, majorityRestarts: true}},
	}, func(t *testing.T, _ config, r Result) {
		if r.Violation == "" {
			t.Error("found no state with two holders")
		}
	})
}

func searchEach(t *testing.T, cases []testCase, check func(*testing.T, config, Result)) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if c.slow && os.Getenv("REDLOCK_TEST_LONG") == "" {
				t.Skip("only with REDLOCK_TEST_LONG=1")
			}
			c.nodes = cmp.Or(c.nodes, 3)
			c.minQuarantine = cmp.Or(c.minQuarantine, 1)
			if c.clients == nil {
				c.clients = []clientConfig{longClient, shortClient}
			}
			r := Search(&fleet{config: c.config})
			t.Logf("%d states\n%s", r.States, strings.Join(r.Trace, "\n"))
			check(t, c.config, r)
		})
	}
}
