package cluster

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
)

// Twenty one-minute faults are due a second apart, so all but the first have to wait. They must run one at a time and
// in order, and the two nodes of each fault must share a turn.
func TestFaultsThatFallBehindKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue turns
		var nodes sync.WaitGroup
		var got, want []time.Duration
		start := time.Now()
		for i := range time.Duration(20) {
			f := fault.Fault{Kind: fault.Pause, At: i * time.Second, For: time.Minute, Nodes: []int{1, 2}}
			want = append(want, f.At)
			prepare := func() error {
				got = append(got, f.At)
				return nil
			}
			for range f.Nodes {
				nodes.Go(func() {
					time.Sleep(f.At)
					_ = queue.await(f, prepare)
					time.Sleep(f.For)
					queue.done()
				})
			}
		}
		nodes.Wait()
		if !slices.Equal(got, want) {
			t.Errorf("the faults began in the order %v", got)
		}
		if took := time.Since(start); took != 20*time.Minute {
			t.Errorf("20 one-minute faults took %v, want 20m", took)
		}
	})
}
