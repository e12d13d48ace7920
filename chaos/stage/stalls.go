package stage

import (
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/workload"
)

// recordStalls runs a timer until stop is called, and records a stall whenever the timer is late by more than
// tolerance. The timer depends on neither the lock nor the nodes, so its delay is evidence of an overloaded machine.
func recordStalls(log workload.Sink, tolerance time.Duration) (stop func()) {
	period := tolerance / 2
	stopped := make(chan struct{})
	var wg sync.WaitGroup
	last := log.Now()
	wg.Go(func() {
		for isStopped := false; !isStopped; {
			select {
			case <-time.After(period):
			case <-stopped:
				isStopped = true // A stall that has only just ended must still be recorded.
			}
			due := last + period
			last = log.Now()
			if last-due > tolerance {
				log.Add(history.Record{Kind: history.Stall, Call: due, Return: last})
			}
		}
	})
	return func() {
		close(stopped)
		wg.Wait()
	}
}
