package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file contains the suite that overloads a lock with requests whose deadline covers both waiting and working.

const (
	// saleDeadline is the time in which a request must acquire the lock and finish its work.
	saleDeadline = time.Second
	// saleWarmup lets the queue grow until requests miss their deadlines.
	saleWarmup = 2 * saleDeadline
	// salePermits is the size of the semaphore.
	salePermits = 3
	// violationsKey is the result that counts how often there were too many holders.
	violationsKey = "surplus"
)

// saleLoad is the duration of a request's work, and the ratio of the arrival rate to the rate that can be served.
type saleLoad struct {
	work   time.Duration
	factor int
}

var saleLoads = []saleLoad{{20 * time.Millisecond, 4}, {50 * time.Millisecond, 2}, {200 * time.Millisecond, 4}}

func (l saleLoad) String() string { return fmt.Sprintf("%d ms, %d×", l.work.Milliseconds(), l.factor) }

// seller is a way to protect the work. Each call of open stands for one process, with connections of its own.
type seller struct {
	name    string
	holders int
	open    opener
}

var sellers = []seller{
	{"`redlock`", 1, openDefaultLocker},
	{"`redlock`, 3 permits", salePermits, openSaleSemaphore},
	{"redsync", 1, redsyncOpener(applicationClients)},
}

func openDefaultLocker(fleet *redlocktest.Fleet) subject {
	locker := must(redlock.Open(fleet.URLs()))
	return subject{lock: acquireWith(locker.Lock), locker: locker, close: func() { _ = locker.Close() }}
}

func openSaleSemaphore(fleet *redlocktest.Fleet) subject {
	s := openDefaultLocker(fleet)
	s.lock = func(ctx context.Context, name string) (unlocker, error) {
		permit, err := s.locker.Semaphore(name, salePermits).Acquire(ctx)
		return permit.Unlock, err
	}
	return s
}

// flashSaleSuite measures which share of the possible work is finished before its deadline.
func flashSaleSuite(r *run) {
	selected := sellers
	if !r.otherLibraries {
		selected = slices.DeleteFunc(slices.Clone(sellers), func(s seller) bool { return s.name == "redsync" })
	}
	for _, nodes := range []int{1, 5} {
		for _, processes := range []int{1, 3, 20} {
			row := plural(nodes, "nodes") + ", " + plural(processes, "clients")
			if !r.selects(row) {
				continue
			}
			all := r.interleave(row, len(selected), func(i int) numbers { return selected[i].sell(nodes, processes, r.duration) })
			for i, s := range selected {
				r.setSaleCell(row, s.name, all[i])
			}
		}
	}
	r.note("Each cell has the finished requests as a percentage of those that are possible, for work and load of %v / %v / "+
		"%v. Requests arrive at random times, and each has a deadline of %v. %s",
		saleLoads[0], saleLoads[1], saleLoads[2], saleDeadline, r.setupNote())
}

func (r *run) setSaleCell(row, column string, rounds series) {
	n := numbers{
		"short":       rounds.median(saleLoads[0].String()),
		"medium":      rounds.median(saleLoads[1].String()),
		"long":        rounds.median(saleLoads[2].String()),
		violationsKey: rounds.sum(violationsKey),
	}
	r.set(row, column, "${short.0} / ${medium.0} / ${long.0} %|${surplus.0} excess holders", n)
}

// sell runs all loads on a new fleet, each with a lock of its own. The results are keyed by load.
func (s seller) sell(nodes, processes int, window time.Duration) numbers {
	fleet := startFleet(nodes)
	defer fleet.Close()
	bootstrapAMinuteAgo(fleet, nil)
	var hosts []acquireFunc
	for range processes {
		host := s.open(fleet)
		defer host.close()
		hosts = append(hosts, host.lock)
	}
	// The first load runs alone, because it keeps one of two cores busy. The others share their time.
	sales := slices.Concat(s.runSales(hosts, window, saleLoads[:1]), s.runSales(hosts, window, saleLoads[1:]))
	n := numbers{violationsKey: 0}
	for _, sale := range sales {
		n[sale.load.String()] = sale.percentFinished()
		n.add(violationsKey, float64(sale.meter.violations.Load()))
	}
	return n
}

// runSales runs the loads concurrently, and returns when all their requests have ended.
func (s seller) runSales(hosts []acquireFunc, window time.Duration, loads []saleLoad) []*sale {
	sales := make([]*sale, len(loads))
	var running sync.WaitGroup
	for i, load := range loads {
		m, ctx := newMeter(s.holders, saleWarmup, window)
		sales[i] = &sale{load: load, name: uniqueName(), meter: m}
		running.Go(func() { sales[i].run(ctx, hosts) })
	}
	running.Wait()
	return sales
}

// sale is one overloaded lock or semaphore.
type sale struct {
	load  saleLoad
	name  string
	meter *meter
	// usefulNanos is the time within the meter's window that was spent on work that finished.
	usefulNanos atomic.Int64
}

// run starts requests on random hosts as a Poisson process, until ctx is cancelled.
func (s *sale) run(ctx context.Context, hosts []acquireFunc) {
	meanGap := float64(s.load.work) / float64(s.load.factor*s.meter.capacity)
	var requests sync.WaitGroup
	for next := time.Now(); ctx.Err() == nil; time.Sleep(time.Until(next)) {
		requests.Go(func() { s.serve(hosts[rand.N(len(hosts))]) })
		next = next.Add(time.Duration(rand.ExpFloat64() * meanGap))
	}
	requests.Wait()
}

// serve handles one request. Most requests must time out, so errors from lock do not count as failures.
func (s *sale) serve(lock acquireFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), saleDeadline)
	defer cancel()
	unlock, err := lock(ctx, s.name)
	if err != nil {
		return
	}
	work := func() {
		began := time.Now()
		select {
		case <-time.After(s.load.work):
			s.usefulNanos.Add(int64(s.meter.withinWindow(began, began.Add(s.load.work))))
		case <-ctx.Done():
		}
	}
	s.meter.hold(work, unlock)
}

func (s *sale) percentFinished() float64 {
	window := s.meter.to.Sub(s.meter.from)
	return 100 * float64(s.usefulNanos.Load()) / float64(window) / float64(s.meter.capacity)
}
