package fleet

import (
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/protocol"
)

// This file finishes the releases of long locks that some nodes have missed (R19). A node that has seen such a release
// has a tombstone. Without that, nothing would tell the value from a held lock that the other nodes have forgotten.

// finishReleasesEarly releases the locks that node i has brought back, and that have a tombstone. It runs once, at the
// start of the quarantine, because a quick rolling restart may empty all nodes with those tombstones before its end.
//
// Pruning all that the voters lack would be unsafe here: the node may have voted in a round that is still under way.
func (a *Admin) finishReleasesEarly(i int, plan catchUpPlan) {
	if plan.survey.LongLockTTL == 0 {
		return
	}
	clearedIdentity, _ := a.clearedEarlyByNode.Swap(i, plan.survey.Identity)
	if clearedIdentity == plan.survey.Identity {
		return
	}
	job := a.newCopyJob(i, plan)
	defer job.endTurn()
	// An error is ignored. Usually another client has the turn, and the copy looks for tombstones again.
	locks, err := job.readList(i, false)
	if err != nil {
		return
	}
	_, _ = job.finishReleases(locks)
}

// finishReleases releases on all nodes those values that have ended, and returns them.
func (j *copyJob) finishReleases(locks []protocol.LongLock) (ended []protocol.LongLock, err error) {
	sizer := j.admin.pageSizerFor(allNodes, protocol.OpFindTombstone)
	for len(locks) > 0 {
		if err := j.keepTurn(); err != nil {
			return nil, err
		}
		page := protocol.FirstPage(locks, sizer.maxBytes()/j.admin.group.Size())
		ended = append(ended, j.admin.releaseEnded(page)...)
		locks = locks[len(page):]
	}
	return ended, nil
}

// releaseEnded is finishReleases for one page.
func (a *Admin) releaseEnded(locks []protocol.LongLock) (ended []protocol.LongLock) {
	ended = a.findEnded(locks)
	a.askAboutEach(ended, protocol.OpRelease, nil, func(entry protocol.Entry) protocol.Request {
		return protocol.Release{Key: entry.Key, Value: entry.Value}.Request()
	})
	return ended
}

// findEnded returns the values whose tombstones prove that nobody holds them. One of a release is enough. Those of a
// ForceUnlock must leave no majority that could still have the value.
func (a *Admin) findEnded(locks []protocol.LongLock) (ended []protocol.LongLock) {
	tallies := a.askAboutEach(locks, protocol.OpFindTombstone, nil, func(entry protocol.Entry) protocol.Request {
		return protocol.FindTombstone(entry).Request()
	})
	for k, tally := range tallies {
		released := countTombstones(tally, protocol.TombstoneOfRelease)
		forced := countTombstones(tally, protocol.TombstoneOfForce)
		if released > 0 || !a.hasMajorityWithout(forced) {
			ended = append(ended, locks[k])
		}
	}
	return ended
}

func countTombstones(tally broadcast.Tally, kind protocol.Tombstone) int {
	return broadcast.Count(tally.Replies, func(reply *protocol.Reply) bool { return protocol.TombstoneOf(reply) == kind })
}
