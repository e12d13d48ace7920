package stage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
	"github.com/quorumlock/redlock/redlock"
)

// Header is that of a plan for this library.
func Header(p fault.Plan) history.Header {
	return history.Header{
		Version: history.Version, Plan: p.String(), Lock: "redlock", Tokens: p.Fencing, Leases: p.Inside(),
		Progress: true, RoundTrip: RoundTrip(p),
	}
}

// RoundTrip is how long a request and its answer may take, where the tier does not know better.
// In real time any few of them may meet a machine that is busy.
func RoundTrip(p fault.Plan) time.Duration { return min(p.TTL, 500*time.Millisecond)/100 + busy(p)/4 }

// Options are those that a plan gives to the Locker of a process. Process 0 bootstraps the
// fleet, so it always knows the MaxTTL.
func Options(p fault.Plan, process int) []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(p.TTLOf(process)), redlock.WithMinQuarantine(p.Least()), redlock.WithDrift(p.Drift)}
	if process == 0 || len(p.TTLs) == 0 && p.LongTTL == 0 { // WithMaxTTL would refuse long locks.
		opts = append(opts, redlock.WithMaxTTL(p.MaxTTL))
	}
	if p.Namespace != "" {
		opts = append(opts, redlock.WithNamespace(p.Namespace))
	}
	if !p.Guard {
		opts = append(opts, redlock.WithoutRestartGuard())
	}
	if !p.Fencing {
		opts = append(opts, redlock.WithoutFencing())
	}
	return opts
}

// ForName is the plan from which the bounds for a name follow. For the names of long locks, that is a plan
// whose clients have the LongTTL.
func ForName(p fault.Plan, name string) fault.Plan {
	if workload.IsLongLock(name) {
		p.TTLs = []time.Duration{p.LongTTL}
	}
	return p
}

// IsBrief says whether the clients of a process, counted from 1, live for one lock each.
func IsBrief(p fault.Plan, process int) bool {
	return p.Work == "once" || p.Work == "any" && (p.Seed+uint64(process))%4 == 0
}

// Rest is when nobody wants anything.
func Rest(p fault.Plan) (from, to time.Duration) { return p.Duration / 3, p.Duration/3 + p.Rest }

// Names are those that the clients of a plan contend for; those that are held
// for long are apart.
func Names(p fault.Plan) (names []string) {
	for i := range p.Names {
		name := fmt.Sprintf("chaos/%d", i+1)
		if p.Work == "any" && i%2 > 0 { // the same but for the braces, which decide on a hash slot
			name = "{" + names[i-1] + "}"
		}
		names = append(names, name)
	}
	return names
}

// LongLockNames are the names of the clients that have the LongTTL, if the plan has one.
func LongLockNames(p fault.Plan) (names []string) {
	if p.LongTTL == 0 {
		return nil
	}
	for _, name := range Names(p) {
		names = append(names, workload.LongLock(name))
	}
	return names
}

// Permits is how many permits each semaphore of a plan has.
func Permits(p fault.Plan) int { return cmp.Or(p.Permits, workload.Permits) }

// Expect is what the last phase of a plan records when it is whole: a Recover for each of
// Names and of those that workloads make of them, and a Final for each of Names.
func Expect(p fault.Plan) (recovers, finals []string) {
	for _, n := range Names(p) {
		recovers = append(recovers, n, n+"/long")
		if p.MayUse(fault.PermitsFeature) {
			recovers = append(recovers, workload.Semaphore(n))
		}
	}
	for _, n := range LongLockNames(p) {
		if p.Work != "permits" {
			recovers = append(recovers, n)
		}
		if p.MayUse(fault.PermitsFeature) {
			recovers = append(recovers, workload.Semaphore(n))
		}
	}
	return recovers, Names(p)
}

// Settling is how long after the end of the last fault a node may need to be
// found back: the longest pause of a breaker, and the time to catch up.
const Settling = 2 * time.Second

// Bound is how long a name may take to be acquirable after all was healed: what
// crashed holders left expires within a TTL, a MinHold ends, and a majority that may have
// forgotten is in quarantine for a MaxTTL. (A clock that steps back prolongs one.)
func Bound(p fault.Plan) time.Duration {
	bound := ClientTTL(p)
	if slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return p.Forgets(f.Kind) || f.Kind == fault.Jump }) {
		bound += quarantine(p)
	}
	return bound + LongestMinHold(p) + Settling + busy(p)
}

// ShortKeysGone is how long after all was healed only the keys of long locks can be left. By then what the faults held
// up has arrived, each node has caught up, and what it pruned or handed over has expired.
func ShortKeysGone(p fault.Plan) time.Duration {
	var longestOutage time.Duration
	for _, f := range p.Faults {
		longestOutage = max(longestOutage, f.For)
	}
	return Strays(p, longestOutage) + Bound(p) + KeyTTL(p)
}

// ClientTTL is the limit of the TTLs that the clients of a plan may have.
func ClientTTL(p fault.Plan) time.Duration {
	if p.Work == "any" || len(p.TTLs) > 0 { // Clients have TTLs of their own.
		return KeyTTL(p)
	}
	return p.TTL
}

// KeyTTL is the longest TTL that a key on a node may have.
func KeyTTL(p fault.Plan) time.Duration { return max(p.Longest(), longestTTL(p)) }

// NodeTimeout is the default of redlock.WithNodeTimeout for a TTL.
func NodeTimeout(ttl time.Duration) time.Duration {
	return max(10*time.Millisecond, min(ttl/20, 250*time.Millisecond))
}

// LongestMinHold is for how long at most a name stays taken after its release.
func LongestMinHold(p fault.Plan) time.Duration {
	if !p.MayUse(fault.MinHoldFeature) {
		return 0
	}
	return workload.LongestMinHold(longestTTL(p))
}

// longestTTL is the longest that a client has.
func longestTTL(p fault.Plan) time.Duration {
	return slices.Max(append([]time.Duration{p.TTL}, p.TTLs...))
}

// Beside is for how long at most a master is served beside its replica, and a bit.
func Beside(p fault.Plan) (most time.Duration) {
	for _, f := range p.Faults {
		if f.Kind == fault.Failover {
			most = max(most, f.For+p.TTL/20)
		}
	}
	return most
}

func quarantine(p fault.Plan) time.Duration {
	return max(p.Longest(), p.Least()) + Beside(p) + clusterLag(p) + sentinelLag(p)
}

// sentinelLag is by how much a quarantine behind Sentinel ends later: by the lag of 3.5 s, and by the 5 s for which
// a new master waits by default before it sends its replicas their copy.
func sentinelLag(p fault.Plan) time.Duration {
	if p.Tier != "sentinel" {
		return 0
	}
	return 8500 * time.Millisecond
}

// clusterLag is by how much a cluster prolongs each quarantine: a master that was replaced may take writes for so long.
func clusterLag(p fault.Plan) time.Duration {
	if p.ClusterTimeout == 0 {
		return 0
	}
	return p.ClusterTimeout*3/2 + 2*time.Second
}

// Voting is how long a node that may have forgotten locks does not vote at most.
func Voting(p fault.Plan) time.Duration { return quarantine(p) + time.Second }

// Soon is how long a name may stay free at most that somebody wants, while a majority
// of the nodes is well (C3): some looks of one who waits, each a tenth of a TTL after
// the one before.
func Soon(p fault.Plan) time.Duration {
	return longestTTL(p)/2 + busy(p)
}

// Strays is how long after an outage a request may arrive that was lost in it, and whose
// client has ended, so that nobody releases what it takes: TCP sends it again after pauses
// that double, the last of which is as long as the outage and a bit.
func Strays(p fault.Plan, outage time.Duration) time.Duration {
	if p.Work != "once" && p.Work != "any" && !fault.Has(p, fault.KillClient, fault.CloseClient) {
		return 0
	}
	return outage + 5*min(p.TTL, 500*time.Millisecond)/4
}

func realTime(p fault.Plan) bool {
	return slices.Contains([]string{"processes", "cluster", "sentinel", "docker", "nodes"}, p.Tier)
}

// busy is how much longer all may take on a machine that has other things to do: in real
// time a bound is only there to catch a name that is stuck. Simulated time is exact.
func busy(p fault.Plan) time.Duration {
	if realTime(p) {
		return 10 * time.Second
	}
	return 0
}
