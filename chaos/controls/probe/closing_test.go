package probe

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/sim"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/leader"
)

// closingSchedules close a Locker while its holders are still working. Each is a plan.
var closingSchedules = schedules{
	"Close frees a held lock": func(f *fixture) { f.runPlan(closingPlan + closeTwoClients("unlock 1h")) },
	"Close does not wait":     func(f *fixture) { f.runPlan(closingPlan + closeTwoClients("unlock 100ms")) },
	// The holders work for longer than the TTL, and a routine plan permits no loss.
	"Close stops renewing": func(f *fixture) { f.runPlan(closingPlan + "routine on\n" + closeTwoClients("unlock 1.9s")) },
	// Clients 3 and 4 take turns with a long lease. They are closed repeatedly, because a fault may fall into a handoff.
	"Close hides a held lease": func(f *fixture) {
		f.runPlan(closingPlan + `longttl 15m
			leases on
			fault 1s client 3 close-client unlock 1h
			fault 1.001s client 4 close-client unlock 1h
			fault 1.13s client 3 close-client unlock 1h
			fault 1.131s client 4 close-client unlock 1h
			fault 1.27s client 3 close-client unlock 1h
			fault 1.271s client 4 close-client unlock 1h`)
	},
	"MinHold hides a lease": func(f *fixture) {
		f.closeUnderHolder(minHoldPlan+"longttl 1h\nleases on", func(h history.Record) bool {
			return workload.IsLongLock(h.Name) && h.MinHold > 0
		})
	},
	// The MinHold outlasts the last renewal, which is at most 2 s after the start of Close.
	"Close drops a MinHold": func(f *fixture) {
		f.closeUnderHolder(minHoldPlan, func(h history.Record) bool { return h.MinHold > 9*time.Second })
	},
}

// minHoldPlan has a TTL that permits MinHolds well above the wait for Unlock.
const minHoldPlan = `tier sim
nodes 3
clients 4
share 1
names 1
ttl 6s
maxttl 6s
calm on
drift 0.01
duration 60s
guard on
fencing on
features minhold
`

// closeUnderHolder finds a matching hold in a plan without faults. It then runs the plan again, and closes the holder's
// Locker right after the grant. The holder never unlocks.
func (f *fixture) closeUnderHolder(text string, isMatch func(history.Record) bool) {
	for seed := range 20 {
		seeded := fmt.Sprintf("seed %d\n%s", seed, text)
		plan, err := fault.ParsePlan(seeded)
		if err != nil {
			f.t.Fatal(err)
		}
		for _, h := range history.Held(sim.Run(f.t, plan).Records) {
			leavesTimeToContend := h.Return+h.MinHold < plan.Duration
			if isMatch(h) && leavesTimeToContend && h.End > h.Return+time.Millisecond {
				f.runPlan(fmt.Sprintf("%s\nfault %v client %d close-client unlock 1h", seeded, h.Return+time.Millisecond, h.Client))
				return
			}
		}
	}
	f.t.Fatalf("no matching hold in\n%s", text)
}

// closingPlan has the lines that all plans of closingSchedules share.
const closingPlan = `tier sim
nodes 3
clients 4
share 1
names 1
ttl 1s
maxttl 1s
calm on
drift 0.01
duration 5s
guard on
fencing on
`

// closeTwoClients returns the faults that close clients 2 and 4, one of which holds a lock for several TTLs.
func closeTwoClients(options string) string {
	return "fault 500ms client 2 close-client " + options + "\nfault 501ms client 4 close-client " + options
}

// resignationSchedules shut down a leader.
var resignationSchedules = schedules{
	// The leader stops its service in OnStoppedLeading, which takes a quarter of the TTL.
	"leader resigns early": func(f *fixture) {
		a, b := f.newTwoClients()
		ctx, shutDown := context.WithCancel(f.Ctx)
		defer shutDown()
		term := history.Record{Kind: history.Hold, Client: 1, Name: lockName, Call: f.Log.Now(), Outcome: history.OK, How: history.Released}
		f.Go(func() {
			f.RequireNoError(leader.New(a.locker, lockName, "a").RunGracefully(ctx, leader.Callbacks{
				OnStartedLeading: func(_ context.Context, t *leader.Term) { term.Return, term.Token = f.Log.Now(), t.Token() },
				OnStoppedLeading: func() {
					time.Sleep(ttl / 4)
					term.End = f.Log.Now()
					f.Log.Add(term)
				},
			}))
		})
		shutDown()
		b.WithTimeout(ttl).MustLock(plain)
	},
}
