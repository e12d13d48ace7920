package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// How late do the contexts of 10,000 locks end when all nodes have gone? Each should end
// at its Until. 102 ms later its keys may have expired, and another client may have the
// lock. The benchmark also reports how late the timers of the machine were.
//
//	go test -run '^$' -bench Outage -benchtime 1x ./redlock
//
// Six runs of each in turn, on two busy cores: 256 to 2,093 ms when renewals and ends
// shared a timer, 43 to 587 ms since, while other timers were up to 366 ms late.
func BenchmarkOutage(b *testing.B) {
	const n = 10_000
	for b.Loop() {
		fleet := redlocktest.New(b, 5, redlocktest.Processes())
		l, err := redlock.Open(fleet.URLs(), redlock.WithNodeTimeout(450*ms))
		if err != nil {
			b.Fatal(err)
		}
		if err := l.Bootstrap(background); err != nil {
			b.Fatal(err)
		}
		var latest atomic.Int64
		var over, takers sync.WaitGroup
		over.Add(n)
		for w := range 50 {
			takers.Go(func() {
				for i := w; i < n; i += 50 {
					k, err := l.Lock(background, fmt.Sprint("x", i))
					if err != nil {
						b.Error(err)
						over.Done()
						continue
					}
					context.AfterFunc(k.Context(), func() {
						late := int64(time.Since(k.Until()))
						for old := latest.Load(); late > old && !latest.CompareAndSwap(old, late); old = latest.Load() {
						}
						over.Done()
					})
				}
			})
		}
		takers.Wait()
		latest.Store(0) // some may have been lost before on a busy machine
		for _, node := range fleet.Nodes() {
			node.Kill()
		}
		stalled, stop := lateness()
		over.Wait()
		close(stop)
		b.ReportMetric(float64(<-stalled)/1e6, "ms-stalled")
		b.ReportMetric(float64(latest.Load())/1e6, "ms-late")
		_ = l.Close()
	}
}

// lateness measures by how much a timer of this process was late at most, until stop is
// closed. That shows how busy the machine is.
func lateness() (most <-chan time.Duration, stop chan struct{}) {
	found := make(chan time.Duration, 1)
	stop = make(chan struct{})
	go func() {
		var worst time.Duration
		for {
			began := time.Now()
			select {
			case <-time.After(ms):
				worst = max(worst, time.Since(began)-ms)
			case <-stop:
				found <- worst
				return
			}
		}
	}()
	return found, stop
}
