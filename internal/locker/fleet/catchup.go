package fleet

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/quorum"
)

// CatchUp starts a background job that lets node i vote again after its quarantine, unless such a job is
// running already. It returns a channel that is closed when the job ends. After StopCatchUps it starts no
// job, and the channel may then be nil.
func (a *Admin) CatchUp(i int) <-chan struct{} {
	a.catchUpMu.Lock()
	defer a.catchUpMu.Unlock()
	if running := a.catchUpDoneByNode[i]; running != nil || a.isStopped {
		return running
	}
	done := make(chan struct{})
	a.catchUpDoneByNode[i] = done
	go func() {
		a.restoreVoteAfterQuarantine(i, false)
		a.catchUpMu.Lock()
		delete(a.catchUpDoneByNode, i)
		a.catchUpMu.Unlock()
		close(done)
	}()
	return done
}

// StopCatchUps prevents new jobs. A closing Locker needs them for as long as it renews locks.
func (a *Admin) StopCatchUps() {
	a.catchUpMu.Lock()
	defer a.catchUpMu.Unlock()
	a.isStopped = true
}

// Rejoin brings restarted nodes back. It starts the quarantine of nodes that have lost their data, and waits until
// those whose quarantine is over vote again. A new Locker calls it once. Taking locks triggers both steps too, but only
// in the background, where an application that exits after one lock would never finish them.
func (a *Admin) Rejoin() {
	ctx, cancel := context.WithTimeout(context.Background(), 8*a.group.Settings.NodeTimeout)
	defer cancel()
	var rejoins sync.WaitGroup
	for i, n := range a.group.Nodes {
		rejoins.Go(func() {
			// If n needs to catch up, it has started the job already: its callback OnNeedsCatchUp calls CatchUp.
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
	done := a.catchUpDoneByNode[i]
	a.catchUpMu.Unlock()
	if done != nil {
		_ = a.group.Await(ctx, done)
	}
}

// MaxCatchUpAttempts returns how many attempts in a row AwaitCatchUp may allow. The first may only start the quarantine of
// new nodes, and each of the next may reveal one more node that must catch up.
func (a *Admin) MaxCatchUpAttempts() int { return a.group.Size() + 2 }

// AwaitCatchUp takes the replies t to a failed attempt to lock. If the attempt failed only because nodes must
// catch up after their quarantine, it waits for them and returns true: another attempt may now succeed. This
// lets even TryLock get a lock right after a quarantine. timeout, which may be nil, ends the wait.
//
// Two more kinds of node count like those, but are not waited for here: a master that only lacks an acknowledgement
// of a replica, and a node that is about to get its epoch, whose quarantine may be over by its head start.
func (a *Admin) AwaitCatchUp(ctx context.Context, t broadcast.Tally, timeout <-chan time.Time) bool {
	anyBehind := false
	cannotGrant := t.Count(quorum.Refused) + t.Count(quorum.Unknown)
	for _, reply := range t.Replies {
		// The next request to an unconfirmed master waits for the acknowledgement that it lacks, and the next one to
		// a node without an epoch waits for the handshake that writes it.
		isBehind := reply.Behind || reply.Err == nodeerror.ErrReplicaUnconfirmed || reply.Err == nodeerror.ErrNoValidEpoch
		if isBehind {
			anyBehind = true
		}
		// Two kinds of node may grant the next attempt: one that only has to catch up, and one that was never
		// asked, because the attempt had failed before its request was sent.
		if isBehind || reply.Err == nodeerror.ErrWithdrawn {
			cannotGrant--
		}
	}
	if !anyBehind || !a.hasMajorityWithout(cannotGrant) {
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
