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

// Header returns the history header for running a plan against this library.
func Header(p fault.Plan) history.Header {
	return history.Header{
		Version: history.Version, Plan: p.String(), Lock: "redlock", Tokens: p.Fencing, Leases: p.Inside(),
		Progress: true, RoundTrip: RoundTrip(p),
	}
}

// RoundTrip returns the default upper bound on the round-trip time of a request. For real-time runs, it includes part
// of the extra time that the checkers allow for an overloaded machine.
func RoundTrip(p fault.Plan) time.Duration {
	return min(p.TTL, 500*time.Millisecond)/100 + busyAllowance(p)/4
}

// Options returns the Locker options for a client process. The options for process 0 always include the MaxTTL, because
// that process bootstraps the fleet.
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

// ForName returns the plan to use when computing the time bounds for a lock name. For a long lock, the result is a copy
// of p whose clients use LongTTL.
func ForName(p fault.Plan, name string) fault.Plan {
	if workload.IsLongLock(name) {
		p.TTLs = []time.Duration{p.LongTTL}
	}
	return p
}

// IsBrief reports whether the clients in a process open a new Locker for each lock. Processes are numbered from 1.
func IsBrief(p fault.Plan, process int) bool {
	return p.Work == "once" || p.Work == "any" && (p.Seed+uint64(process))%4 == 0
}

// Rest returns the interval during which no client requests a lock.
func Rest(p fault.Plan) (from, to time.Duration) { return p.Duration / 3, p.Duration/3 + p.Rest }

// Names returns the lock names that the plan's clients contend for. Locks that are held for a long time use separate
// names.
func Names(p fault.Plan) (names []string) {
	if p.Hold > 0 {
		// A directed plan has a name of its own, because a key that an earlier plan has left would upset its timing.
		return []string{fmt.Sprintf("chaos/directed-%d", p.Seed)}
	}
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

// LongLockNames returns the lock names for the clients that use LongTTL, if the plan sets it.
func LongLockNames(p fault.Plan) (names []string) {
	if p.LongTTL == 0 {
		return nil
	}
	for _, name := range Names(p) {
		names = append(names, workload.LongLock(name))
	}
	return names
}

// Permits returns the number of permits in each of the plan's semaphores.
func Permits(p fault.Plan) int { return cmp.Or(p.Permits, workload.Permits) }

// Expect returns the lock names that a complete recovery phase writes records for. The phase writes a Recover record
// and a Final record for each name in [Names], and a Recover record for each name that the workloads derive from them.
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

// Settling is the time that clients may need to resume using a node after the last fault is healed. It covers the
// longest circuit breaker delay and the time for the node to catch up.
const Settling = 2 * time.Second

// Bound returns how long a lock may remain unavailable after all faults are healed. It includes one TTL for the keys of
// crashed holders to expire, plus time for a MinHold to elapse. It also includes a quarantine period if nodes may have
// lost lock data or a clock may jump backward.
func Bound(p fault.Plan) time.Duration {
	bound := ClientTTL(p)
	if slices.ContainsFunc(p.Faults, func(f fault.Fault) bool { return p.Forgets(f.Kind) || f.Kind == fault.Jump }) {
		bound += quarantine(p)
	}
	return bound + LongestMinHold(p) + Settling + busyAllowance(p)
}

// ShortKeysGone returns the delay, measured from when all faults are healed, after which only the keys of long locks
// can remain. By then, all delayed requests have arrived, every node has caught up, and stale keys and keys set by
// handoffs have expired.
func ShortKeysGone(p fault.Plan) time.Duration {
	var longestOutage time.Duration
	for _, f := range p.Faults {
		longestOutage = max(longestOutage, f.For)
	}
	return Strays(p, longestOutage) + Bound(p) + KeyTTL(p)
}

// ClientTTL returns the upper bound on the TTLs that the plan's clients may use.
func ClientTTL(p fault.Plan) time.Duration {
	if p.Work == "any" || len(p.TTLs) > 0 { // Clients have TTLs of their own.
		return KeyTTL(p)
	}
	return p.TTL
}

// KeyTTL returns the maximum TTL of a key on a node.
func KeyTTL(p fault.Plan) time.Duration { return max(p.Longest(), longestTTL(p)) }

// NodeTimeout returns the default value of redlock.WithNodeTimeout for the given TTL.
func NodeTimeout(ttl time.Duration) time.Duration {
	return max(10*time.Millisecond, min(ttl/20, 250*time.Millisecond))
}

// LongestMinHold returns the maximum time that a lock remains unavailable after it is released.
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

// Beside returns the maximum time that a former master continues to accept writes after its replica is promoted, plus a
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

// clusterLag returns how much longer a quarantine lasts in a cluster. A replaced master may accept writes for that
// long.
func clusterLag(p fault.Plan) time.Duration {
	if p.ClusterTimeout == 0 {
		return 0
	}
	return p.ClusterTimeout*3/2 + 2*time.Second
}

// Voting returns the maximum time before a node that may have lost lock data votes again.
func Voting(p fault.Plan) time.Duration { return quarantine(p) + time.Second }

// Soon returns how long a lock may remain free while a client is waiting for it and a majority of the nodes is healthy
// (C3). The bound allows the waiter to poll several times, at intervals of a tenth of the TTL.
func Soon(p fault.Plan) time.Duration {
	return longestTTL(p)/2 + busyAllowance(p)
}

// Strays returns how long after an outage a request from a terminated client may still arrive. A key set by one of
// these requests is never released. TCP doubles the delay before each retransmission, so the last delay can be slightly
// longer than the outage.
func Strays(p fault.Plan, outage time.Duration) time.Duration {
	if p.Work != "once" && p.Work != "any" && !fault.Has(p, fault.KillClient, fault.CloseClient) {
		return 0
	}
	return outage + 5*min(p.TTL, 500*time.Millisecond)/4
}

func isRealTime(p fault.Plan) bool {
	return slices.Contains([]string{"processes", "cluster", "sentinel", "docker", "nodes"}, p.Tier)
}

// busyAllowance returns the time that is added to bounds because the machine may be overloaded. It is generous, since a
// bound in real time only has to catch a stuck lock. Simulated time needs no allowance.
func busyAllowance(p fault.Plan) time.Duration {
	if isRealTime(p) {
		return 10 * time.Second
	}
	return 0
}
