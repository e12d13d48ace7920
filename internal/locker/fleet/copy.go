package fleet

import (
	"cmp"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

var errCopyRefused = errors.New("another client is copying the locks, or the node's state has changed")

// copyJob copies the long locks of the sources to one node, the target, whose quarantine is over (R19).
//
// A lock that the target has forgotten is on a source all the time, so it is in every reading of their lists. The job
// reads them twice. It copies the first reading. A release may have reached the target before that copy, and would
// leave a lock there that nobody holds. So the job then prunes what the second reading lacks. That also removes
// the released locks of an old snapshot.
//
// If the target is among the sources, the second reading finds the copy itself. Tombstones then tell what has ended.
type copyJob struct {
	admin   *Admin
	target  int
	sources []int

	// sourcesMustVote is false if all nodes are sources.
	sourcesMustVote bool

	// request has the fields that all requests to the target share.
	request protocol.CopyLongLocks

	// turnRenewedAt is when the job last asked the target for its turn.
	turnRenewedAt time.Time
}

func (a *Admin) newCopyJob(target int, plan catchUpPlan) *copyJob {
	return &copyJob{
		admin:           a,
		target:          target,
		sources:         plan.sources,
		sourcesMustVote: !slices.Contains(plan.sources, target),
		request: protocol.CopyLongLocks{
			Copier:     rand.Text(),
			Turn:       a.copyTurn(),
			SurveyedAt: plan.request.SurveyedAt,
		},
	}
}

// copyTurn returns for how long a request reserves the target. A client that dies in its turn delays the others by this long.
func (a *Admin) copyTurn() time.Duration { return 8 * a.group.Settings.NodeTimeout }

// reading maps each long lock that the sources have to the longest time that it has left on any of them.
type reading map[protocol.Entry]time.Duration

// run returns nil when the target has all long locks that it needs to vote.
func (j *copyJob) run() error {
	first, err := j.readSources()
	if err != nil {
		return err
	}
	if err := j.write(first.locks()); err != nil {
		return err
	}
	second, err := j.readSources()
	if err != nil {
		return err
	}
	onTarget, err := j.readList(j.target, false)
	if err != nil {
		return err
	}
	var released []protocol.LongLock
	for _, lock := range onTarget {
		if first[lock.Entry] == 0 || second[lock.Entry] == 0 {
			released = append(released, protocol.LongLock{Entry: lock.Entry})
		}
	}
	return j.write(released)
}

// readSources returns the long locks of the sources, without those whose release some of them have missed.
func (j *copyJob) readSources() (reading, error) {
	found := make(reading)
	sourceCounts := make(map[protocol.Entry]int)
	for _, source := range j.sources {
		locks, err := j.readList(source, j.sourcesMustVote)
		if err != nil {
			return nil, err
		}
		for _, lock := range locks {
			if lock.Left > 0 {
				found[lock.Entry] = max(found[lock.Entry], lock.Left)
				sourceCounts[lock.Entry]++
			}
		}
	}
	// Usually all sources have a lock, so its release has reached no majority. Only the others are worth a question.
	// But sources that catch up together may all have got a lock back from a copy that a ForceUnlock has overtaken.
	mayReadCopies := !j.sourcesMustVote && len(j.sources) > 1
	var disputed []protocol.LongLock
	for _, lock := range found.locks() {
		if mayReadCopies || sourceCounts[lock.Entry] < len(j.sources) {
			disputed = append(disputed, lock)
		}
	}
	ended, err := j.finishReleases(disputed)
	for _, lock := range ended {
		delete(found, lock.Entry)
	}
	return found, err
}

// locks returns the locks of a reading. They are sorted, so that a simulation can be replayed.
func (r reading) locks() []protocol.LongLock {
	locks := make([]protocol.LongLock, 0, len(r))
	for entry, left := range r {
		locks = append(locks, protocol.LongLock{Entry: entry, Left: left})
	}
	slices.SortFunc(locks, func(a, b protocol.LongLock) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Left, b.Left), cmp.Compare(a.Value, b.Value))
	})
	return locks
}

// readList returns all entries in the list of node i.
func (j *copyJob) readList(i int, mustVote bool) ([]protocol.LongLock, error) {
	var locks []protocol.LongLock
	if err := j.keepTurn(); err != nil {
		return nil, err
	}
	for page, err := range j.admin.listPages(i, protocol.ReadLongLocks{}) {
		if err != nil {
			return nil, err
		}
		if mustVote && !page.Votes {
			return nil, j.admin.group.NodeError(i, errSourceChanged)
		}
		locks = append(locks, page.Locks...)
		if err := j.keepTurn(); err != nil {
			return nil, err
		}
	}
	return locks, nil
}

// write sends locks to the target, which sets them or prunes them.
func (j *copyJob) write(locks []protocol.LongLock) error {
	for page := range j.admin.pageSizerFor(j.target, protocol.OpCopyLongLocks).pages(locks, 1) {
		if err := j.writePage(page); err != nil {
			return err
		}
	}
	return nil
}

// writePage sends one request to the target, which also takes or renews the job's turn.
func (j *copyJob) writePage(locks []protocol.LongLock) error {
	req := j.request
	req.Locks = locks
	j.turnRenewedAt = time.Now()
	reply, err := j.admin.askAboutLongLocks(j.target, req.Request())
	if err == nil && reply.Vote != quorum.Granted {
		return errCopyRefused
	}
	return err
}

// keepTurn takes the turn at the target, or renews it in time.
func (j *copyJob) keepTurn() error {
	if time.Since(j.turnRenewedAt) < j.request.Turn/4 {
		return nil
	}
	return j.writePage(nil)
}

// endTurn lets another client try immediately, since it may have permissions that this one lacks.
func (j *copyJob) endTurn() {
	req := j.request
	req.Turn = 0
	j.admin.askNode(j.target, req.Request())
}
