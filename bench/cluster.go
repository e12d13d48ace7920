package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suite that runs on a Redis Cluster.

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
