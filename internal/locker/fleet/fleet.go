// Package fleet administers the nodes of a Locker as a whole: which nodes may vote, and with which MaxTTL, token floor
// and long locks (R8, R9, R10, R19). The token floor is a lower bound for a node's fencing tokens, which keeps them
// increasing after the node has lost its counters.
//
// The nodes enforce the quarantine themselves, but do not communicate with each other. A client transfers state between
// them, through an [Admin]:
//
//   - check.go validates the list of nodes when a Locker is created.
//   - catchup.go and catchupjob.go readmit a node after its quarantine, and give it a token floor and the MaxTTL.
//   - longlocks.go, longlist.go and copy.go copy the locks whose TTL exceeds the MaxTTL to such a node.
//   - placeholders.go and placeholdercopy.go copy long MinHolds to such a node, without making its vote depend on that.
//   - pagesize.go fits the pages of both copies to the speed of the link, and copylog.go logs their failures.
//   - tombstones.go uses the nodes' records of releases, called tombstones, to keep released locks from being restored.
//   - bootstrap.go lets the empty nodes of a new fleet vote without a quarantine. force.go does the same for nodes that
//     are not empty.
//   - maxttl.go changes the MaxTTL while the fleet is in use.
//   - marks.go reads the state of all nodes for an administrative call.
//   - layout.go lets the Lockers of other groups check the number of groups.
//
// While all nodes are voting, this package sends no requests.
package fleet

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/protocol"
)

// Admin administers the fleet of one Locker. It is safe for concurrent use.
type Admin struct {
	group  *broadcast.Group
	tokens *tokens.Proposer

	// catchUpMu guards isStopped, catchUpDoneByNode and placeholderCopyByNode.
	catchUpMu sync.Mutex

	// isStopped is set by StopCatchUps.
	isStopped bool

	// catchUpDoneByNode maps the index of each node that is catching up to a channel that is closed when that job ends.
	catchUpDoneByNode map[int]chan struct{}

	// placeholderCopyByNode maps the index of a node to the latest copy of placeholders that a catch-up has started.
	placeholderCopyByNode map[int]*placeholderCopyRecord

	// placeholderCopies counts those copies while they run. They may outlast their catch-up.
	placeholderCopies sync.WaitGroup

	// bootstrapMu lets one Bootstrap run at a time, and guards unfinishedBootstrap.
	bootstrapMu sync.Mutex

	// unfinishedBootstrap is set from when Bootstrap finds all nodes empty until it has let all of them vote.
	unfinishedBootstrap *emptyFleetRecord

	// vouchedNodes is the result of VouchedNodes.
	vouchedNodes atomic.Int64

	// votingCheckByNode maps the index of a node to the latest votingCheck of KnownNotToVote.
	votingCheckByNode sync.Map

	// waitLoggedByNode maps the index of a node to its identity when its wait for long locks was last logged.
	waitLoggedByNode sync.Map

	// loggedAtByWarning maps a copyWarning to the time when it was last logged.
	loggedAtByWarning sync.Map

	// pageSizerByRoute maps a pageRoute to its *pageSizer.
	pageSizerByRoute sync.Map

	// beginsWithSmallPages is true once this client has seen a node in quarantine, or has failed to read a page.
	beginsWithSmallPages atomic.Bool

	// clearedEarlyByNode maps the index of a node to its identity when finishReleasesEarly last ran for it.
	clearedEarlyByNode sync.Map

	// layoutConfirmed is set when ConfirmLayout first succeeds.
	layoutConfirmed atomic.Bool
}

// NewAdmin makes an Admin. Whenever the Admin raises the lower bound of a node's tokens, it informs proposer.
func NewAdmin(group *broadcast.Group, proposer *tokens.Proposer) *Admin {
	return &Admin{
		group:                 group,
		tokens:                proposer,
		catchUpDoneByNode:     make(map[int]chan struct{}),
		placeholderCopyByNode: make(map[int]*placeholderCopyRecord),
	}
}

// Wait returns when all catch-up jobs have ended. Call it after StopCatchUps.
func (a *Admin) Wait() {
	a.catchUpMu.Lock()
	running := slices.Collect(maps.Values(a.catchUpDoneByNode))
	a.catchUpMu.Unlock()
	for _, done := range running {
		<-done
	}
	a.placeholderCopies.Wait()
}

// askNode sends a request to node i and waits for the reply.
func (a *Admin) askNode(i int, req protocol.Request) protocol.Reply {
	replies := make(chan protocol.Reply, 1)
	a.group.Nodes[i].Send(req, func(reply protocol.Reply) { replies <- reply })
	return <-replies
}

// askAll sends the same request to every node. It returns ErrNoQuorum unless every node answers.
func (a *Admin) askAll(ctx context.Context, req protocol.Request) (broadcast.Tally, error) {
	return a.askEach(ctx, func(int) protocol.Request { return req })
}

// askEach is like askAll, with a request of its own for each node.
func (a *Admin) askEach(ctx context.Context, requestFor func(i int) protocol.Request) (broadcast.Tally, error) {
	t, err := a.group.GatherPages(ctx, requestFor)
	if err != nil {
		return broadcast.Tally{}, errs.OrGaveUp(ctx, err, nil)
	}
	return t, a.checkAllAnswered(ctx, t)
}

// checkAllAnswered returns an error unless the tally has an answer of every node.
func (a *Admin) checkAllAnswered(ctx context.Context, t broadcast.Tally) error {
	if t.NodeErrors() == nil {
		return nil
	}
	// If Close or the end of ctx has made the requests fail, no node is to blame.
	if err := a.group.CheckOpen(ctx); err != nil {
		return errs.OrGaveUp(ctx, err, nil)
	}
	return t.Explain(errs.ErrNoQuorum, "all nodes must respond")
}

// hasMajorityWithout reports whether a majority remains if the given number of nodes is taken away.
func (a *Admin) hasMajorityWithout(without int) bool {
	return a.group.Size()-without >= a.group.Majority()
}
