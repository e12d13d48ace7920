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

// Header returns the history header for a plan that is played with this library.
func Header(p fault.Plan) history.Header {
	return history.Header{
		Version: history.Version, Plan: p.String(), Lock: "redlock", Tokens: p.Fencing, Leases: p.Inside(),
		Progress: true, RoundTrip: RoundTrip(p),
	}
}

// RoundTrip returns the default bound on the time of a request and its reply. In real time it includes a share of the
// allowance for a busy machine.
func RoundTrip(p fault.Plan) time.Duration {
	return min(p.TTL, 500*time.Millisecond)/100 + busyAllowance(p)/4
}

// Options returns the options for the Locker of a client process. Process 0 bootstraps the fleet, so it always gets the
// MaxTTL.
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

// ForName returns the plan from which to compute the time bounds for a name. For the name of a long lock, it is a copy
// of p whose clients have the LongTTL.
func ForName(p fault.Plan, name string) fault.Plan {
	if workload.IsLongLock(name) {
		p.TTLs = []time.Duration{p.LongTTL}
	}
	return p
}

// IsBrief says whether the clients of a process, counted from 1, open a new Locker for each lock.
func IsBrief(p fault.Plan, process int) bool {
	return p.Work == "once" || p.Work == "any" && (p.Seed+uint64(process))%4 == 0
}

// Rest returns the interval in which no client asks for a lock.
func Rest(p fault.Plan) (from, to time.Duration) { return p.Duration / 3, p.Duration/3 + p.Rest }

// Names returns the lock names that the clients of a plan contend for. Locks that are held for long have separate
// names.
func Names(p fault.Plan) (names []string) {
	for i := range p.Names {
		name := fmt.Sprintf("chaos/%d", i+1)
		// Every second name differs from the previous one only by braces, which Redis reads as a hash tag.
		if p.Work == "any" && i%2 > 0 {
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

// Expect returns the names for which a complete last phase writes records. It writes a Recover record for each of Names
// and for the names that workloads derive from them, and a Final record for each of Names.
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

// Settling is how long clients may need to use a node again after the last fault has ended. It covers the longest pause
// of a circuit breaker and the node's catch-up.
const Settling = 2 * time.Second

// Bound returns how long a name may stay unavailable after all faults are healed. It allows a TTL for the keys of
// crashed holders to expire, and time for a MinHold to end. It adds a quarantine if nodes may have forgotten locks, or
// if a clock may jump back.
func Bound(p fault.Plan) time.Duration {
	bound := ClientTTL(p)
	if slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return p.Forgets(f.Kind) || f.Kind == fault.Jump }) {
		bound += quarantine(p)
	}
	return bound + LongestMinHold(p) + Settling + busyAllowance(p)
}

// ShortKeysGone returns the time, counted from the healing of all faults, after which only the keys of long locks can
// be left. By then all delayed requests have arrived, each node has caught up, and the keys that it found outdated or
// handed over have expired.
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

// longestTTL returns the longest TTL with which a client's Locker is configured.
func longestTTL(p fault.Plan) time.Duration {
	return slices.Max(append([]time.Duration{p.TTL}, p.TTLs...))
}

// Beside returns the longest time for which a former master still takes writes after its replica was promoted, plus a
// margin.
func Beside(p fault.Plan) (most time.Duration) {
	for _, f := range p.Faults {
		if f.Kind == fault.Failover {
			most = max(most, f.For+p.TTL/20)
		}
	}
	return most
}

// quarantine returns the longest time that a quarantine lasts in a plan.
func quarantine(p fault.Plan) time.Duration {
	return max(p.Longest(), p.Least()) + Beside(p) + clusterLag(p) + sentinelLag(p)
}

// sentinelLag returns how much longer a quarantine lasts in a Sentinel deployment. It is the lag of 3.5 s, plus the 5 s
// for which a new master waits by default before it sends its data to its replicas.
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

// Voting returns the longest time until a node that may have forgotten locks votes again.
func Voting(p fault.Plan) time.Duration { return quarantine(p) + time.Second }

// Soon returns how long a name may stay free while a client waits for it and a majority of the nodes is healthy (C3).
// It allows for several polls by the waiter, which are a tenth of a TTL apart.
func Soon(p fault.Plan) time.Duration {
	return longestTTL(p)/2 + busyAllowance(p)
}

// Strays returns how long after an outage a request from an ended client may still arrive. Nobody releases the key that
// such a request sets. TCP doubles the pause before each retransmission, so the last pause can be slightly longer than
// the outage.
func Strays(p fault.Plan, outage time.Duration) time.Duration {
	if p.Work != "once" && p.Work != "any" && !fault.Has(p, fault.KillClient, fault.CloseClient) {
		return 0
	}
	return outage + 5*min(p.TTL, 500*time.Millisecond)/4
}

func isRealTime(p fault.Plan) bool {
	return slices.Contains([]string{"processes", "cluster", "sentinel", "docker", "nodes"}, p.Tier)
}

// busyAllowance returns the time that is added to bounds because the machine may be busy. It is generous, since a bound
// in real time only has to catch a stuck name. Simulated time needs no allowance.
func busyAllowance(p fault.Plan) time.Duration {
	if isRealTime(p) {
		return 10 * time.Second
	}
	return 0
}
