package stage

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/workload"
)

// assignDirected gives a client its role in a directed plan. Client 1 is the holder. The other clients start once it
// has had time to acquire the lock, and call at even intervals. Each call makes a first attempt, so a short opportunity
// for a double grant is used regardless of the retry interval of the lock.
func assignDirected(p fault.Plan, client *workload.Client) {
	if client.Number == 1 {
		client.Phase = p.TTL / 20 // Faults that start with the plan are in effect by then.
		client.Hold = p.Hold
		return
	}
	client.Kind = workload.Challenge
	client.Period = client.Patience + client.Patience/7
	client.Phase = p.TTL/4 + client.Period/time.Duration(p.Clients-1)*time.Duration(client.Number-2)
}

// contendedLocker is the Locker of a directed plan's recovery phase. While a call waits, other callers try to acquire
// the lock too, because some locks stay blocked only for as long as attempts are frequent.
type contendedLocker struct {
	workload.Locker
	plan fault.Plan
}

// Lock stops the additional callers as soon as any call has acquired the lock, so that they cannot starve its own call.
func (l contendedLocker) Lock(ctx context.Context, name string, how workload.How) (workload.Held, error) {
	var others sync.WaitGroup
	defer others.Wait()
	contentionCtx, stop := context.WithCancel(ctx)
	defer stop()
	for n := 1; n < l.plan.Clients; n++ {
		others.Go(func() {
			workload.Idle(contentionCtx, l.plan.TTL/30*time.Duration(n))
			if contentionCtx.Err() != nil {
				return
			}
			if lock, err := l.Locker.Lock(contentionCtx, name, how); err == nil {
				stop()
				_ = lock.Unlock(ctx)
			}
		})
	}
	return l.Locker.Lock(ctx, name, how)
}
