package doctorcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// This file checks nodes in best-effort mode. Such a server may not expose its configuration, and a lock cannot start a
// quarantine on it. Doctor therefore acquires locks with random names and reports the results.

// trialLockCount is the number of names that are tried on each node. They reach all servers of a small cluster or
// proxy.
const trialLockCount = 32

// trialReport holds the results of trying locks on one node.
type trialReport struct {
	// granted is the number of exclusive locks that were granted, and refusal is the error of one that was not.
	granted int
	refusal error
	// The next four errors say why other kinds of lock, or the listing of locks, have failed.
	sharedErr, permitErr, setErr, listErr error
	// hasVoters is true if the node is a cluster on which other clients use voters.
	hasVoters bool
}

// probeWithBestEffort tests locks on the node. If the node is a single server, it also reads its settings and clock.
func (n *nodeReport) probeWithBestEffort(ctx context.Context, listed connect.Node, keys keyspace.Space, timeout time.Duration) {
	n.trial = &trialReport{}
	if credentials := listed.Options(); credentials.Password != "" { // Without a password, the user name may be one.
		n.User = cmp.Or(credentials.Username, n.User)
	}
	client := listed.NewPlainClient(timeout)
	defer client.Close()
	locker, err := redlock.New([]redis.UniversalClient{client}, redlock.WithBestEffort(),
		redlock.WithNamespace(string(keys.Namespace)), redlock.WithKeyPrefix(keys.Prefix),
		redlock.WithNodeTimeout(timeout), redlock.WithTTL(max(connect.DefaultMaxTTL, 4*timeout)))
	if err != nil {
		n.connectErr = connect.WithoutAddress(err)
		return
	}
	defer locker.Close()
	namePrefix := "redlock-doctor-" + rand.Text() + "-"
	n.trial.tryExclusiveLocks(ctx, locker, namePrefix)
	if n.trial.granted == 0 {
		n.connectErr = n.trial.refusal
		return
	}
	n.Reachable = true
	if n.trial.refusal != nil {
		return // Other kinds of lock would succeed or fail depending on their random names.
	}
	n.trial.tryOtherKinds(ctx, locker, namePrefix, timeout)
	switch {
	case listed.IsWholeCluster():
		n.Mode = "cluster"
		n.trial.hasVoters = client.Exists(ctx, connect.EpochKeyOfAnyVoters(keys.Namespace)).Val() == 1
	case !errors.Is(n.trial.listErr, connect.ErrKeysAreSharded):
		n.readSettings(ctx, client)
		n.measureClock(ctx, client)
	}
}

func (t *trialReport) tryExclusiveLocks(ctx context.Context, locker *redlock.Locker, namePrefix string) {
	results := make([]error, trialLockCount)
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() { results[i] = unlockIfGranted(locker.TryLock(ctx, namePrefix+rand.Text())) })
	}
	wg.Wait()
	for _, err := range results {
		if err == nil {
			t.granted++
		}
	}
	t.refusal = cmp.Or(results...)
}

func (t *trialReport) tryOtherKinds(ctx context.Context, locker *redlock.Locker, namePrefix string, timeout time.Duration) {
	t.sharedErr = unlockIfGranted(locker.TryRLock(ctx, namePrefix+"shared"))
	t.permitErr = unlockIfGranted(locker.Semaphore(namePrefix+"permits", 2).TryAcquire(ctx))
	if !errors.Is(t.sharedErr, node.ErrConfig) {
		// A free permit needs only its own key. A busy semaphore needs the same permissions as a shared lock.
		t.permitErr = cmp.Or(t.permitErr, t.sharedErr)
	}
	t.setErr = unlockIfGranted(multilock.New(locker, namePrefix+"a", namePrefix+"b").TryLock(ctx))
	if _, isSharded := connect.FindShardedNode(locker); isSharded {
		t.listErr = connect.ErrKeysAreSharded
		return
	}
	// An error arrives immediately, whereas scanning a large database may take a long time.
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err := locker.List(ctx, namePrefix); ctx.Err() == nil {
		t.listErr = connect.WithoutAddress(err)
	}
}

// unlockIfGranted releases a lock if it was acquired. It returns the node's error from the acquisition or the release.
func unlockIfGranted(lock interface{ Unlock(context.Context) error }, err error) error {
	if err == nil {
		err = lock.Unlock(context.Background())
	}
	return connect.WithoutAddress(err)
}

// diagnoseWithBestEffort adds the findings about nodes that are used with best effort, and sets their states.
func (r *fleetReport) diagnoseWithBestEffort() {
	r.addFleetFinding(note, "in best-effort mode, %s. "+
		"Use this mode for locks whose only purpose is to avoid duplicate work", cli.BestEffortRisks)
	for i, n := range r.Nodes {
		if !n.Reachable {
			r.checkConnectError(n)
			continue
		}
		n.State = stateVoting
		r.checkDuplicate(n, r.Nodes[:i])
		r.checkNetwork(n)
		r.checkTrial(n)
	}
}

// checkTrial reports the locks that have failed on a node which grants some, and the clients that it may disturb.
func (r *fleetReport) checkTrial(n *nodeReport) {
	t := n.trial
	if t.refusal != nil {
		r.addFinding(problem, n, "only some of the test locks succeeded: %s", errs.TextWithoutPrefix(t.refusal))
	}
	// A client that was refused leaves an epoch too, but one that never gets a vote.
	if n.Epoch != nil && n.Epoch.CaughtUp {
		r.addFinding(warning, n, "other clients rely on the restart guard on this node. A best-effort client bypasses "+
			"the guard, so after a node restart it can acquire a lock that is still held. Disable best-effort mode, "+
			"or use a different server")
	}
	if t.hasVoters {
		r.addFinding(warning, n, "other clients use this cluster without best-effort mode. The two modes use "+
			"different keys, so a client in each mode can hold the same lock at the same time. Use the same mode for "+
			"all clients that share a lock")
	}
	r.addNoteIfFailed(n, "shared locks (--shared) are unavailable", t.sharedErr)
	r.addNoteIfFailed(n, "semaphores (--permits) are unavailable", t.permitErr)
	r.addNoteIfFailed(n, "multi-locks are unavailable", t.setErr)
	r.addNoteIfFailed(n, "redlock list is unavailable", t.listErr)
}

func (r *fleetReport) addNoteIfFailed(n *nodeReport, what string, err error) {
	if err != nil {
		r.addFinding(note, n, "%s: %s", what, strings.TrimPrefix(err.Error(), node.ErrConfig.Error()+": "))
	}
}
