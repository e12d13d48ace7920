package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// ForceBootstrap implements redlock.Locker.ForceBootstrap for one Admin, and groups.Groups.ForceBootstrap for
// those of all groups.
func ForceBootstrap(ctx context.Context, admins ...*Admin) error {
	first := admins[0]
	if !first.group.Settings.RestartGuard {
		// Without the restart guard there is no quarantine to end.
		return first.group.CheckOpen(context.Background())
	}
	if err := first.ConfirmGroupCount(ctx, settings.Forever); err != nil {
		return errs.OrGaveUp(ctx, err, nil)
	}
	err := forceAllNodes(ctx, admins)
	if err != nil && len(EndWaitsForSilentNodes(ctx, admins...)) > 0 {
		return nil
	}
	return err
}

// forceAllNodes lets all nodes vote at once. It reads all fleets before it changes any, so that a refusal changes nothing.
//
// A fleet whose nodes all vote is skipped if another needs the call. Otherwise nothing would help the other groups
// after a Bootstrap that has served only some.
func forceAllNodes(ctx context.Context, admins []*Admin) error {
	began := time.Now()
	var waiting []fleetReading
	var longestMaxTTL time.Duration
	anyFleetVotes := false
	for _, a := range admins {
		reading, err := a.readFleet(ctx)
		if a.areAllMiniredis(reading.survey) {
			continue
		}
		if err != nil {
			return err
		}
		longestMaxTTL = max(longestMaxTTL, reading.longestMaxTTL)
		if reading.voting == a.group.Size() {
			anyFleetVotes = true
			continue
		}
		if err := reading.checkNoNodeVotes(); err != nil {
			return err
		}
		if err := reading.checkNoLongLock(); err != nil {
			return err
		}
		waiting = append(waiting, reading)
	}
	if len(waiting) == 0 && anyFleetVotes {
		return errs.Config([]error{fmt.Errorf("all nodes are already voting, so there is no quarantine to skip: "+
			"to change their MaxTTL, use redlock max-ttl%s (in Go: SetMaxTTL)",
			admins[0].group.Settings.Keys.NamespaceFlag())})
	}
	maxTTL := cmp.Or(longestMaxTTL, admins[0].group.Settings.MaxTTLForBootstrap())
	for _, reading := range waiting {
		if err := reading.forceVotes(ctx, maxTTL, began); err != nil {
			return err
		}
	}
	return nil
}

// EndAllQuarantines is ForceBootstrap for the servers of a test: it goes ahead even if there are signs of held locks.
// Nodes that vote already stay as they are.
func (a *Admin) EndAllQuarantines(ctx context.Context) error {
	if !a.group.Settings.RestartGuard {
		return nil
	}
	began := time.Now()
	reading, err := a.readFleet(ctx)
	if a.areAllMiniredis(reading.survey) {
		return nil
	}
	if err != nil {
		return err
	}
	return reading.forceVotes(ctx, cmp.Or(reading.longestMaxTTL, a.group.Settings.MaxTTLForBootstrap()), began)
}

// EndWaitsForSilentNodes lets those nodes vote that are out of quarantine, and only wait out long locks because another
// node is silent (R19). They get the long locks of the nodes that answer. The operator confirms that nobody holds any
// other. The result has the names of the nodes that vote now.
func EndWaitsForSilentNodes(ctx context.Context, admins ...*Admin) (caughtUp []string) {
	for _, a := range admins {
		for _, i := range a.nodesThatMayWaitForSilentOnes(ctx) {
			if ctx.Err() == nil && a.restoreVoteAfterQuarantine(i, true) {
				caughtUp = append(caughtUp, a.group.Nodes[i].Addr())
			}
		}
	}
	return caughtUp
}

// nodesThatMayWaitForSilentOnes returns the nodes that answer and do not vote, if long locks cannot be copied to them.
func (a *Admin) nodesThatMayWaitForSilentOnes(ctx context.Context) (waiting []int) {
	marks, err := a.group.Gather(ctx, protocol.Mark{}.Request())
	if err != nil || marks.Count(quorum.Unknown) == 0 || marks.Count(quorum.Granted) >= a.requiredVoters() {
		return nil
	}
	hasLongLocks := func(reply protocol.Reply) bool { return protocol.EpochStatusOf(&reply).LongLockTTL > 0 }
	if !slices.ContainsFunc(marks.Replies, hasLongLocks) {
		return nil
	}
	for i, vote := range marks.Votes {
		if vote == quorum.Refused {
			waiting = append(waiting, i)
		}
	}
	return waiting
}

// fleetReading is what ForceBootstrap has found on the nodes of one fleet.
type fleetReading struct {
	admin *Admin
	// survey has the identity and the clock of each node.
	survey broadcast.Tally
	// voting is the number of nodes that vote.
	voting         int
	highestCounter uint64
	longestMaxTTL  time.Duration
	// mayHaveLongLocks lists the nodes that have an entry or a note of a long lock.
	mayHaveLongLocks []int
	// marks has the state of each node.
	marks []protocol.EpochStatus
}

// readFleet reads all nodes. It reads the identities first: a node that restarts afterwards refuses its Vouch, so the
// counters belong to the data that the Vouch applies to. If the survey fails, the result still has its replies.
func (a *Admin) readFleet(ctx context.Context) (fleetReading, error) {
	survey, err := a.surveyFirstPage(ctx)
	if err != nil {
		return fleetReading{survey: survey}, err
	}
	marks, err := a.readAllMarks(ctx)
	if err != nil {
		return fleetReading{}, err
	}
	reading := fleetReading{admin: a, survey: survey, voting: marks.Count(quorum.Granted)}
	for i, reply := range marks.Replies {
		mark := protocol.EpochStatusOf(&reply)
		reading.highestCounter = max(reading.highestCounter, mark.TokenBound)
		reading.longestMaxTTL = max(reading.longestMaxTTL, mark.MaxTTL)
		if mark.LongLockTTL > 0 {
			reading.mayHaveLongLocks = append(reading.mayHaveLongLocks, i)
		}
		reading.marks = append(reading.marks, mark)
	}
	return reading, nil
}

// forceVotes lets the nodes that were read vote at once. began is a time before the reading.
func (r fleetReading) forceVotes(ctx context.Context, maxTTL time.Duration, began time.Time) error {
	vouch := protocol.Vouch{Floor: floorAbove(r.survey, r.highestCounter), MaxTTL: maxTTL, Force: true}
	if err := r.admin.letAllVoteWithoutQuarantine(ctx, vouch, r.survey, began); err != nil {
		return err
	}
	r.spreadPlaceholders(ctx)
	return nil
}

// spreadPlaceholders copies placeholders to all nodes, which will get no catch-up. A failure only shortens a MinHold.
func (r fleetReading) spreadPlaceholders(ctx context.Context) {
	var all []int
	for i := range r.marks {
		all = append(all, i)
	}
	for _, target := range all {
		plan := newPlaceholderPlan(target, r.marks, all)
		plan.isFinal = true
		if len(plan.sources) > 0 && ctx.Err() == nil {
			_ = r.admin.copyPlaceholders(plan)
		}
	}
}

// checkNoNodeVotes returns ErrConfig if a node votes, or never can. A node that votes shows that the fleet is in
// use, so the others may have forgotten locks that are held.
func (r fleetReading) checkNoNodeVotes() error {
	group := r.admin.group
	if i := slices.IndexFunc(r.survey.Replies, isReplica); i >= 0 {
		return errs.Config([]error{group.NodeError(i, nodeerror.ErrReplica)})
	}
	if r.voting == 0 {
		return nil
	}
	return errs.Config([]error{fmt.Errorf("%d of %d nodes are already voting, so locks may be held: "+
		"the remaining nodes start voting automatically after a quarantine of %v, "+
		"which starts when a client first requests a lock",
		r.voting, group.Size(), r.admin.QuarantineDuration())})
}

// checkNoLongLock returns ErrConfig if a node has a long lock. The operator may have stopped all applications, but a
// detached lease outlives them, and only a catch-up would copy it to the other nodes (R19).
func (r fleetReading) checkNoLongLock() error {
	a := r.admin
	for _, i := range r.mayHaveLongLocks {
		for page, err := range a.listPages(i, protocol.ReadLongLocks{}) {
			if errors.Is(err, errKeysForbidden) {
				return errs.Config([]error{err})
			}
			if err != nil {
				return errs.Detail(errs.ErrNoQuorum, err)
			}
			index := slices.IndexFunc(page.Locks, func(lock protocol.LongLock) bool { return lock.Left > 0 })
			if index < 0 {
				continue
			}
			lock := page.Locks[index]
			// The lock may have another prefix than this Locker, so the advice has the prefix in the name.
			keys := a.group.Settings.Keys
			keys.Prefix = ""
			unlock := "redlock unlock" + keys.NamespaceFlag() + keyspace.NameArgument(keys.Name(lock.Key))
			fault := fmt.Errorf("lock %.100q is held for another %v: the nodes will preserve it and start voting "+
				"automatically after a quarantine of %v; if the lock is no longer in use, run %s to release it",
				lock.Key, lock.Left.Round(time.Second), a.QuarantineDuration(), unlock)
			return errs.Config([]error{a.group.NodeError(i, fault)})
		}
	}
	return nil
}
