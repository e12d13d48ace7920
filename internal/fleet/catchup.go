package fleet

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// CatchUp starts a background job that lets node i vote again after its quarantine, unless such a job is
// running already. It returns a channel that is closed when the job ends. A closed Locker starts no job,
// and the channel may then be nil.
func (a *Admin) CatchUp(i int) <-chan struct{} {
	a.catchUpMu.Lock()
	defer a.catchUpMu.Unlock()
	if running := a.catchUps[i]; running != nil || a.group.Closed() {
		return running
	}
	done := make(chan struct{})
	a.catchUps[i] = done
	go func() {
		a.settle(i)
		a.catchUpMu.Lock()
		delete(a.catchUps, i)
		a.catchUpMu.Unlock()
		close(done)
	}()
	return done
}

// Rejoin starts the quarantine of nodes that have lost their data, and waits for the catch-up of those
// whose quarantine is over. A new Locker calls it once. Rounds bring about both steps too, but only in
// the background, so a program that exits after one lock would never complete them.
func (a *Admin) Rejoin() {
	ctx, cancel := context.WithTimeout(context.Background(), 8*a.group.Settings.NodeTimeout)
	defer cancel()
	var rejoins sync.WaitGroup
	for i, n := range a.group.OwnedNodes {
		rejoins.Go(func() {
			// A node that needs to catch up has called CatchUp, through node.Options.Behind.
			if needsCatchUp := n.Rejoin(ctx); needsCatchUp {
				a.awaitRunningCatchUp(ctx, i)
			}
		})
	}
	rejoins.Wait()
}

// awaitRunningCatchUp waits for the catch-up job of node i, if there is one. If ctx ends first, the job
// continues in the background.
func (a *Admin) awaitRunningCatchUp(ctx context.Context, i int) {
	a.catchUpMu.Lock()
	done := a.catchUps[i]
	a.catchUpMu.Unlock()
	if done != nil {
		_ = a.group.Await(ctx, done)
	}
}

// AwaitCatchUp is called with the tally of a lost round. If the round was lost only because nodes need to
// catch up, it waits for them and returns true, since another round may now win. That is how a call that
// makes a single attempt gets a lock after a quarantine. timeout, which may be nil, ends the wait.
func (a *Admin) AwaitCatchUp(ctx context.Context, t broadcast.Tally, timeout <-chan time.Time) bool {
	anyBehind := false
	cannotGrant := t.Count(quorum.Refused) + t.Count(quorum.Unknown)
	for _, reply := range t.Replies {
		if reply.Behind {
			anyBehind = true
		}
		// A request is withdrawn if the round was lost before it was sent, so that node may still grant.
		if reply.Behind || reply.Err == node.ErrWithdrawn {
			cannotGrant--
		}
	}
	if !anyBehind || !a.majorityLeft(cannotGrant) {
		return false
	}
	for i, reply := range t.Replies {
		if !reply.Behind {
			continue
		}
		if err := a.group.AwaitUntil(ctx, a.CatchUp(i), timeout); err != nil {
			return false
		}
	}
	return true
}
