package fleet

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// CheckNodes asks every node of a new Locker for its identity, and returns the faults that will not go
// away by themselves.
//
// A wrong list of nodes is always an error. Servers that cannot vote are an error only if the rest do not form
// a majority. Otherwise the Locker works without them, as it would if they had failed later.
func (a *Admin) CheckNodes() error {
	results := make([]error, len(a.group.Nodes))
	var checks sync.WaitGroup
	for i, n := range a.group.Nodes {
		checks.Go(func() { results[i] = n.Check(context.Background()) })
	}
	checks.Wait()

	var faults []error
	sentinel := errs.ErrConfig
	listIsWrong := false
	for i, err := range results {
		duplicate := errors.Is(err, nodeerror.ErrDuplicate)
		if duplicate {
			sentinel = errs.ErrDuplicateNode
		}
		if duplicate || errors.Is(err, nodeerror.ErrClientConfig) {
			listIsWrong = true
		}
		if duplicate || errors.Is(err, nodeerror.ErrReplica) || errors.Is(err, nodeerror.ErrConfig) {
			faults = append(faults, a.group.NodeError(i, err))
		}
	}
	if listIsWrong || !a.hasMajorityWithout(len(faults)) {
		return errs.Detail(sentinel, faults...)
	}
	return nil
}

// votingCheck is one result of KnownNotToVote, with the time at which the node was asked.
type votingCheck struct {
	askedAt     time.Time
	doesNotVote bool
}

// KnownNotToVote reports whether node i says that it does not vote. A node says so after losing its data, until
// it has caught up with the others. An answer to a request made later than since is reused, so that one request
// serves all locks of a set.
func (a *Admin) KnownNotToVote(i int, since time.Time) bool {
	if stored, ok := a.votingCheckByNode.Load(i); ok {
		if last := stored.(votingCheck); last.askedAt.After(since) {
			return last.doesNotVote
		}
	}
	check := votingCheck{askedAt: a.group.Clock.Now()}
	if a.group.Settings.RestartGuard {
		check.doesNotVote = a.askNode(i, protocol.Mark{}.Request()).Vote == quorum.Refused
	}
	a.votingCheckByNode.Store(i, check)
	return check.doesNotVote
}
