package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suites that run on a Redis Cluster.

// deployment is a set of masters with a redlock client connected to them.
type deployment struct {
	subject
	name    string
	masters []redis.UniversalClient
	// loadFactor multiplies the number of goroutines.
	loadFactor int
}

// clusterSuite compares a cluster with standalone masters, and one group with three.
func clusterSuite(r *run) {
	fleet := startFleet(3)
	defer fleet.Close()
	standalone := deployment{subject: redlockOpener()(fleet), name: "three standalone masters", masters: fleet.Clients(), loadFactor: 1}
	defer standalone.close()
	threeMasters := deployCluster("cluster of three", 3, 1)
	defer threeMasters.close()
	nineMasters := deployCluster("cluster of nine, three groups", 9, 3)
	defer nineMasters.close()
	// With the same goroutines each group gets smaller batches, which cost more per lock.
	equalLoadPerGroup := nineMasters
	equalLoadPerGroup.name = "the same, goroutines per group"
	equalLoadPerGroup.loadFactor = 3
	all := []deployment{standalone, threeMasters, nineMasters, equalLoadPerGroup}
	for _, d := range all {
		d.measureCycles(r.workers, r.duration/4)
	}

	for _, workers := range []int{1, 8, 64, 256} {
		row := plural(workers, "goroutines")
		measured := r.interleave(row, len(all), func(i int) numbers { return all[i].measureBusiestMaster(workers, r.duration) })
		for i, d := range all {
			column := d.name
			n := measured[i].medians("rate", "failed")
			n["ratio"] = measured[i].ratio("rate", measured[0])
			r.set(row, column, "${rate.0} (${ratio.2})|${failed.0} failed", n)
			n = measured[i].medians("busiest_us")
			n["ratio"] = measured[i].ratio("busiest_us", measured[1])
			r.set(row+": CPU of the busiest master", column, "$busiest_us µs (${ratio.2})", n)
		}
	}
	r.note("Uncontended lock/unlock cycles per second, with the ratio to standalone masters in parentheses. CPU rows "+
		"show the busiest master's CPU time per cycle, with the ratio to the three-master cluster in "+
		"parentheses. %s", r.setupNote())
}

// deployCluster starts a cluster, and opens groups on it.
func deployCluster(name string, masters, groupCount int) deployment {
	cluster := must(redlocktest.StartCluster(masters, redlocktest.ClusterNodeTimeout(15*time.Second)))
	urls := []string{fmt.Sprint(cluster.URL(), "&groups=", groupCount)}
	g := must(groups.Open(urls))
	abortOnError(g.Bootstrap(context.Background()))
	d := deployment{name: name, loadFactor: 1}
	for _, server := range cluster.Servers() {
		d.masters = append(d.masters, server.Client())
		for _, epochKey := range must(server.Client().Keys(context.Background(), "*"+keyspace.Epoch).Result()) {
			lowerFloorByAMinute(server.Client(), epochKey)
		}
	}
	// The first Lockers remember the higher floor.
	abortOnError(g.Close())
	g = must(groups.Open(urls))
	d.tryLock = acquireWith(func(ctx context.Context, name string, opts ...redlock.LockOption) (*redlock.Lock, error) {
		return g.For(name).TryLock(ctx, name, opts...)
	})
	d.close = func() {
		_ = g.Close()
		cluster.Close()
	}
	return d
}

// measureBusiestMaster is like measureCycles, and adds the busiest master's CPU time per cycle.
func (d deployment) measureBusiestMaster(workers int, duration time.Duration) numbers {
	before := d.cpuSeconds()
	n := d.measureCycles(workers*d.loadFactor, duration)
	used := d.cpuSeconds()
	for i := range used {
		used[i] -= before[i]
	}
	n["busiest_us"] = 1e6 * slices.Max(used) / n.get("pairs")
	return n
}

// cpuSeconds returns the CPU time that each master has used so far.
func (d deployment) cpuSeconds() []float64 {
	seconds := make([]float64, len(d.masters))
	for i, master := range d.masters {
		info := must(master.Info(context.Background(), "cpu").Result())
		for _, match := range infoCounters["cpu_s"].FindAllStringSubmatch(info, -1) {
			seconds[i] += must(strconv.ParseFloat(match[1], 64))
		}
	}
	return seconds
}

// clusterFault is a fault of the master that serves firstVoter.
type clusterFault struct {
	name   string
	inject func(cluster *redlocktest.Cluster, master *redlocktest.ClusterServer)
}

// firstVoter is the first of the three hash slots that act as nodes.
var firstVoter = keyspace.VoterSlots(3, 0, 1)[0]

var clusterFaults = []clusterFault{
	{"none", func(*redlocktest.Cluster, *redlocktest.ClusterServer) {}},
	{"killed", func(_ *redlocktest.Cluster, master *redlocktest.ClusterServer) { master.Kill() }},
	{"frozen", func(_ *redlocktest.Cluster, master *redlocktest.ClusterServer) { master.Pause() }},
	{"failed over", func(cluster *redlocktest.Cluster, master *redlocktest.ClusterServer) {
		abortOnError(cluster.ReplicasOf(master)[0].Failover())
	}},
	{"resharded", func(cluster *redlocktest.Cluster, _ *redlocktest.ClusterServer) {
		abortOnError(cluster.MoveSlot(firstVoter, cluster.Servers()[1]))
	}},
}

// failoverSuite measures the downtime when one master fails, and whether held locks survive the failure.
func failoverSuite(r *run) {
	faults := slices.DeleteFunc(slices.Clone(clusterFaults), func(f clusterFault) bool { return !r.selects(f.name) })
	measured := r.interleave("cluster faults", len(faults), func(i int) numbers { return r.measureClusterFault(faults[i]) })
	for i, fault := range faults {
		s := measured[i]
		r.set(fault.name, "new names", "$median / $longest", numbers{"median": s.median("new"), "longest": s.max("new")})
		r.set(fault.name, "one name", "$median / $longest", numbers{"median": s.median("one"), "longest": s.max("one")})
		r.set(fault.name, "held locks lost", "${lost.0} of ${held.0}",
			numbers{"lost": s.sum("lost"), "held": float64(len(s) * heldDuringFault)})
	}
	r.note("Longest interval without an acquisition in the %v after the fault, in ms (median / maximum of %d "+
		"rounds). The cluster has three masters with one replica each, and a cluster-node-timeout of 2 s. One "+
		"goroutine acquires uncontended locks, while %d goroutines across two Lockers contend for a single lock.",
		r.steady, r.rounds, r.workers)
}

// heldDuringFault is how many locks are held throughout a fault.
const heldDuringFault = 100

// measureClusterFault injects one fault into a new cluster under load.
func (r *run) measureClusterFault(fault clusterFault) numbers {
	cluster := must(redlocktest.StartCluster(3, redlocktest.ClusterReplicas(1)))
	defer cluster.Close()
	var clients [2]subject
	for i := range clients {
		clients[i] = newRedlockSubject(must(redlock.Open([]string{cluster.URL()})))
		defer clients[i].close()
	}
	var held []*redlock.Lock
	for range heldDuringFault {
		held = append(held, must(clients[0].locker.Lock(context.Background(), uniqueName())))
	}

	ctx, stop := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	newNames := &grantGaps{last: time.Now()}
	workers.Go(func() { newNames.lockUntilDone(ctx, clients[0], uniqueName) })
	oneName := &grantGaps{last: time.Now()}
	for i := range r.workers {
		workers.Go(func() { oneName.lockUntilDone(ctx, clients[i%len(clients)], func() string { return "contended" }) })
	}
	time.Sleep(r.steady / 10)
	fault.inject(cluster, cluster.MasterOf(firstVoter))
	time.Sleep(r.steady)

	lost := 0
	for _, lock := range held {
		if lock.Err() != nil {
			lost++
		}
	}
	return numbers{"new": ms(newNames.mark()), "one": ms(oneName.mark()), "lost": float64(lost)}
}

// grantGaps finds the longest time between two grants.
type grantGaps struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

// mark ends the current gap, and returns the longest so far.
func (g *grantGaps) mark() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = max(g.longest, time.Since(g.last))
	g.last = time.Now()
	return g.longest
}

// lockUntilDone acquires locks sequentially until ctx is cancelled, and holds each for a millisecond.
func (g *grantGaps) lockUntilDone(ctx context.Context, s subject, nextName func() string) {
	for ctx.Err() == nil {
		unlock, err := s.lock(ctx, nextName())
		if err != nil {
			continue
		}
		g.mark()
		time.Sleep(time.Millisecond)
		_ = unlock(context.Background())
	}
}
