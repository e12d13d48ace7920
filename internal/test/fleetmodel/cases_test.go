package fleetmodel

import (
	"cmp"
	"os"
	"strings"
	"testing"
)

var (
	short    = spec{name: "short", ttl: 1}
	mid      = spec{name: "mid", ttl: 2, renews: []uint8{2}}
	long     = spec{name: "long", ttl: 3, renews: []uint8{3}}
	grows    = spec{name: "grows", ttl: 2, renews: []uint8{2, 3}}
	oldShort = spec{name: "old short", ttl: 1, old: true}
	oldLong  = spec{name: "old long", ttl: 3, renews: []uint8{3}, old: true}
	before   = spec{name: "old list", ttl: 3, renews: []uint8{3}}
	after    = spec{name: "new list", ttl: 1, list: "ABD", after: "C"}
	early    = spec{name: "new list", ttl: 1, list: "ABD"}
	newest   = spec{name: "newest list", ttl: 1, list: "ADE", after: "BC"}

	up, down, both = []uint8{3}, []uint8{1}, []uint8{1, 3}

	anyLoss = []loss{everything, lastGrants, snapshot, nothing, epoch}
	emptied = []loss{everything}
)

const quick, slow = false, true

// A case has three nodes, a least of 1 and the clients long and short, unless it says otherwise.
type testCase struct {
	name string
	slow bool
	world
}

func TestHolds(t *testing.T) {
	run(t, []testCase{
		{"mixed TTLs", quick, world{m: 3, losses: anyLoss}},
		{"three TTLs", slow, world{m: 3, losses: anyLoss, clients: []spec{long, mid, short}}},
		{"up", slow, world{m: 1, writes: up, losses: anyLoss}},
		{"up, and a holder extends for longer", slow, world{m: 2, writes: up, losses: emptied, clients: []spec{grows, short}}},
		{"up, and settles overlap", slow, world{m: 1, writes: up, losses: emptied, overlap: true}},
		{"down", slow, world{m: 3, writes: down, losses: anyLoss}},
		{"down, and renewals are lost", slow, world{m: 3, writes: down, losses: []loss{lastRenewal}}},
		{"down and up", slow, world{m: 3, writes: both, losses: emptied}},
		{"five nodes", slow, world{nodes: 5, m: 2, losses: emptied, clients: []spec{mid, short}}},
		{"all lose the last grants", quick, world{m: 3, losses: []loss{lastGrants}, all: true, cut: true}},
		{"all lose the last grants, up", slow, world{m: 1, writes: up, losses: []loss{lastGrants}, all: true}},
		{"all lose the last grants, down", slow, world{m: 2, writes: down, losses: []loss{lastGrants}, all: true, clients: []spec{mid, short}}},
		{"all lose everything, no lock above least", slow, world{m: 2, least: 2, losses: emptied, all: true, cut: true, clients: []spec{grows, short}}},
		{"one restarts, one is out of reach", slow, world{m: 3, losses: anyLoss, cut: true}},
		{"old and new clients", slow, world{m: 3, losses: anyLoss, clients: []spec{oldLong, long, short}}},
		{"a node is replaced", quick, world{m: 3, losses: emptied, clients: []spec{before, after}}},
		{"a node is replaced during a raise", slow, world{m: 1, writes: up, losses: emptied, clients: []spec{before, after}}},
		{"two nodes are replaced", slow, world{m: 3, losses: emptied, clients: []spec{before, after, newest}}},
	}, func(t *testing.T, w world, r Result) {
		switch {
		case r.Fault != "":
			t.Error("two clients hold the lock")
		case !r.Complete:
			t.Error("the search was cut short")
		case r.Goals != 1<<len(w.clients)-1:
			t.Errorf("only the clients %03b ever had the lock", r.Goals)
		}
	})
}

func TestBreaks(t *testing.T) {
	run(t, []testCase{
		{"released: all come back from a snapshot", quick, world{m: 3, losses: []loss{snapshot}, all: true, clients: []spec{oldLong, oldShort}}},
		{"draft: a node does not learn", quick, world{m: 3, losses: emptied, draft: noLearning}},
		{"draft: no limit on an acquire round", quick, world{m: 1, writes: up, losses: emptied, draft: noAcquireLimit}},
		{"draft: no limit on a renewal round", slow, world{m: 3, writes: both, losses: emptied, draft: noRenewalLimit}},
		{"draft: a settle lowers without longer", slow, world{m: 1, writes: up, losses: []loss{lastGrants}, all: true, draft: noLongerOnSettle}},
		{"draft: lowering without longer", quick, world{m: 3, writes: down, losses: emptied, draft: noLongerOnLowering}},
		{"draft: renewals do not prolong longer", quick, world{m: 3, writes: down, losses: emptied, draft: noProlonging}},
		{"draft: renewals are not checked", quick, world{m: 2, losses: []loss{snapshot}, all: true, clients: []spec{grows, short}, draft: noRenewalCheck}},
		{"mistake: up while an old client is left", quick, world{m: 1, writes: up, losses: emptied, clients: []spec{long, oldShort}}},
		{"mistake: down while an old client holds", slow, world{m: 3, writes: down, losses: emptied, clients: []spec{oldLong, short}}},
		{"mistake: a node is replaced while it runs", quick, world{m: 3, clients: []spec{before, early}}},
		{"limit: all lose everything, a lock above least", quick, world{m: 3, losses: emptied, all: true}},
		{"limit: all come back from before a raise", quick, world{m: 1, writes: up, losses: []loss{snapshot}, all: true}},
		{"limit: up, one restarts, one is out of reach", quick, world{m: 1, writes: up, losses: emptied, cut: true}},
		{"limit: down, one restarts, one is out of reach", quick, world{m: 3, writes: down, losses: emptied, cut: true}},
		{"limit: down, all lose the last renewal", slow, world{m: 3, writes: down, losses: []loss{lastRenewal}, all: true}},
	}, func(t *testing.T, _ world, r Result) {
		if r.Fault == "" {
			t.Error("no two clients hold the lock")
		}
	})
}

func run(t *testing.T, cases []testCase, check func(*testing.T, world, Result)) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if c.slow && os.Getenv("REDLOCK_TEST_LONG") == "" {
				t.Skip("only with REDLOCK_TEST_LONG=1")
			}
			c.nodes, c.least = cmp.Or(c.nodes, 3), cmp.Or(c.least, 1)
			if c.clients == nil {
				c.clients = []spec{long, short}
			}
			r := Search(&walk{world: c.world})
			t.Logf("%d states\n%s", r.States, strings.Join(r.Trace, "\n"))
			check(t, c.world, r)
		})
	}
}
