package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/test/load"
	"github.com/quorumlock/redlock/redlock"
)

// crowd is a group of callers that repeatedly acquire a permit of one semaphore.
type crowd struct {
	permits, callers int
	hold             time.Duration
	fair             bool
}

var crowds = []crowd{
	{permits: 4, callers: 32, hold: 10 * time.Millisecond},
	{permits: 4, callers: 32, hold: 10 * time.Millisecond, fair: true},
	{permits: 50, callers: 200, hold: 50 * time.Millisecond},
	{permits: 500, callers: 2000, hold: 50 * time.Millisecond},
	{permits: 1000, callers: 700, hold: 50 * time.Millisecond},
}

// crowdsSuite measures semaphores that several Lockers use at the same time.
func crowdsSuite(r *run) {
	for _, nodes := range []int{1, 5} {
		for _, c := range crowds {
			if !r.selects(c.label()) {
				continue
			}
			all := r.interleave(c.label(), 1, func(int) numbers {
				return r.measureOnNewFleet(candidate{"", nodes, redlockOpener()}, maxLockers, func(subjects []subject) numbers {
					return c.measure(subjects, r.duration)
				})
			})
			r.set(c.label(), plural(nodes, "nodes"), "${rate.0} (${percent.0} %), ${p99.0} ms", all[0].medians("rate", "percent", "p99"))
		}
	}
	r.note("Each cell shows acquisitions per second, their percentage of what the permits and callers allow, and the p99 "+
		"wait. The callers start together, and are spread across %d Lockers. %s", maxLockers, r.setupNote())
}

func (c crowd) label() string {
	label := fmt.Sprintf("%d permits, %d callers, %d ms each", c.permits, c.callers, c.hold.Milliseconds())
	if c.fair {
		label += ", `Fair`"
	}
	return label
}

// measure lets the callers start new calls for the duration d, and waits for the last of them.
func (c crowd) measure(subjects []subject, d time.Duration) numbers {
	var opts []redlock.LockOption
	if c.fair {
		opts = append(opts, redlock.Fair())
	}
	name := uniqueName()
	var mu sync.Mutex
	var waits load.Sample
	cycles, err := load.Run(c.callers, d, func(caller int) (time.Duration, error) {
		began := time.Now()
		work := func(context.Context, *redlock.Lock) error {
			mu.Lock()
			waits.Took = append(waits.Took, time.Since(began))
			mu.Unlock()
			time.Sleep(c.hold)
			return nil
		}
		err := subjects[caller%len(subjects)].locker.Semaphore(name, c.permits).Do(context.Background(), work, opts...)
		return time.Since(began), err
	})
	abortOnError(err)
	n := quantiles(waits)
	n["rate"] = cycles.PerSecond()
	possibleRate := float64(min(c.permits, c.callers)) / c.hold.Seconds()
	n["percent"] = 100 * n.get("rate") / possibleRate
	return n
}
