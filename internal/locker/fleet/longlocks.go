package fleet

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// errTooFewSources is why long locks cannot be copied while a node is silent.
var errTooFewSources = errors.New("too few of the other nodes are voting, and a node is not responding: " +
	"bring that node back online with its data, or see docs/operations.md#non-voting-nodes")

// chooseSources returns the nodes whose lists together have every long lock that the node which is catching up may have
// forgotten (R19). Those are enough voters that every majority includes one. If too few vote, they are all nodes, also
// the one that is catching up. The result is nil if one of those is silent.
func (a *Admin) chooseSources(others otherNodesSummary) []int {
	var voters, all []int
	for i, mark := range others.markReplies {
		all = append(all, i)
		if mark.Votes {
			voters = append(voters, i)
		}
	}
	switch {
	case len(voters) >= a.requiredVoters():
		return voters[:a.requiredVoters()]
	case len(others.answered) == a.group.Size()-1:
		return all
	}
	return nil
}

// sendCatchUp asks node i to vote again, and returns its answer. If there are long locks, it copies them first. Where
// that fails, the node agrees only when those that it may have forgotten have expired. retry then says whether another
// attempt may succeed soon.
func (a *Admin) sendCatchUp(i int, plan catchUpPlan) (vote quorum.Vote, retry bool) {
	req := plan.request
	if req.LongLockTTL == 0 {
		return a.askNode(i, req.Request()).Vote, false
	}
	a.finishReleasesEarly(i, plan)
	if plan.sources == nil {
		return a.catchUpWithoutCopy(i, plan, errTooFewSources), false
	}

	// A copy that begins during the quarantine could miss a lock whose round is still under way.
	req.LongLockStep = protocol.ProbeBeforeCopy
	if vote := a.askNode(i, req.Request()).Vote; vote != quorum.Granted {
		return vote, false
	}
	// The probe has given the node its new MaxTTL.
	plan.request.SurveyedMaxTTL = cmp.Or(req.MaxTTL, req.SurveyedMaxTTL)

	job := a.newCopyJob(i, plan)
	defer job.endTurn()
	if err := job.run(); err != nil {
		return a.catchUpWithoutCopy(i, plan, err), true
	}
	return a.askNode(i, plan.request.Request()).Vote, false
}

// catchUpWithoutCopy asks node i to vote again if it has waited out all long locks, and returns its answer. obstacle is
// why they were not copied.
func (a *Admin) catchUpWithoutCopy(i int, plan catchUpPlan, obstacle error) quorum.Vote {
	req := plan.request
	req.LongLockStep = protocol.WaitOutLongLocks
	vote := a.askNode(i, req.Request()).Vote
	quarantineIsOver := plan.survey.State == protocol.StateValid
	obstacleLasts := obstacle == errTooFewSources || errors.Is(obstacle, errKeysForbidden)
	switch {
	case vote != quorum.Granted && !obstacleLasts:
		a.warnOfFailedCopy(i, longLocksNotCopied, obstacle)
	case vote == quorum.Refused && quarantineIsOver:
		a.explainWait(i, plan, obstacle)
	}
	return vote
}

// explainWait tells the operator why node i does not vote although its quarantine is over. It does so in the errors of
// calls, and once in the log.
func (a *Admin) explainWait(i int, plan catchUpPlan, obstacle error) {
	if obstacle == errTooFewSources {
		obstacle = fmt.Errorf("%w; or, if no lock with a TTL above the MaxTTL is held, "+
			"run redlock init%s --force (in Go: ForceBootstrap)",
			obstacle, a.group.Settings.Keys.NamespaceFlag())
	}
	a.group.ExplainCatchUp(i, nodeerror.WaitsOutLongLocks(plan.request.LongLockTTL, obstacle))

	loggedIdentity, _ := a.waitLoggedByNode.Swap(i, plan.survey.Identity)
	if loggedIdentity == plan.survey.Identity {
		return
	}
	a.group.Settings.Events.Logger.Warn(
		"redlock: cannot copy locks whose TTL exceeds MaxTTL to a node; the node will not vote until the locks expire",
		"node", a.group.Nodes[i].Addr(), "ttl", plan.request.LongLockTTL, "error", obstacle)
}
