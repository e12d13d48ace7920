package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/quorum"
)

// bootstrapMargin is added to the token floor that Bootstrap sets, the number that all later tokens must
// exceed. The floor comes from the nodes' clocks. A coarse or simulated clock can stand still while tokens
// count up, and the margin covers those tokens. After a quarantine no margin is needed, because the clocks have
// moved on.
const bootstrapMargin = 10 * time.Millisecond

// bootstrapObstacleByState maps each node state that prevents a Bootstrap to the explanation for the user.
var bootstrapObstacleByState = map[protocol.State]string{
	protocol.StateEpoch: "has been used before: it has restarted or failed over, is in quarantine, " +
		"or is used by clients with a different node count",
	protocol.StateKeys:    "contains keys that may be locks",
	protocol.StateEvicted: "has evicted keys under an allkeys-* policy and may have lost locks",
	protocol.StateReplica: "is a replica",
}

// Bootstrap implements redlock.Locker.Bootstrap. It checks that all nodes are new and empty, and then tells
// each of them that it may vote without a quarantine.
func (a *Admin) Bootstrap(ctx context.Context) error {
	if !a.group.Settings.RestartGuard {
		// Without the restart guard there is no quarantine to skip. Only ErrClosed is left to report.
		return a.group.CheckOpen(context.Background())
	}
	if err := a.ConfirmGroupCount(ctx, settings.Forever); err != nil {
		return errs.OrGaveUp(ctx, err, nil)
	}
	a.bootstrapMu.Lock()
	defer a.bootstrapMu.Unlock()

	began := time.Now()
	survey, err := a.askAll(ctx, a.surveyRequest())
	if a.areAllMiniredis(survey) {
		return nil
	}
	if err != nil {
		return err
	}
	voting := broadcast.Count(survey.Replies, func(r *protocol.Reply) bool { return r.State == protocol.StateValid })
	if voting == a.group.Size() {
		// The fleet is in use, so a node that is found empty from now on has lost its data.
		a.unfinishedBootstrap = nil
		return nil
	}
	if err := a.checkFleetIsNew(survey, voting); err != nil {
		return err
	}
	if voting == 0 {
		a.unfinishedBootstrap = newEmptyFleetRecord(survey)
	}
	vouch := protocol.Vouch{Floor: floorAbove(survey, 0), MaxTTL: a.group.Settings.MaxTTLForBootstrap()}
	if err := a.letAllVoteWithoutQuarantine(ctx, vouch, survey, began); err != nil {
		return err
	}
	a.unfinishedBootstrap = nil
	return nil
}

// areAllMiniredis reports whether a Survey or Mark has found only miniredis, which has no quarantine and no MaxTTL.
func (a *Admin) areAllMiniredis(tally broadcast.Tally) bool {
	isMiniredis := func(r *protocol.Reply) bool { return errors.Is(r.Err, nodeerror.ErrMiniredis) }
	return broadcast.Count(tally.Replies, isMiniredis) == a.group.Size()
}

// surveyRequest makes the request that asks a node whether it is new and has no keys that may be locks.
func (a *Admin) surveyRequest() protocol.Request {
	return protocol.Survey{Pattern: a.group.Settings.Keys.Pattern("")}.Request()
}

// surveyFirstPage reads the identity, the role and the clock of every node, for callers to whom keys do not matter.
// With its pattern the page ends at the first key. But a voter sees only the keys of its hash slot, so further pages
// could cover a whole database.
func (a *Admin) surveyFirstPage(ctx context.Context) (broadcast.Tally, error) {
	survey, err := a.group.GatherFirstPages(ctx, protocol.Survey{Pattern: "*"}.Request())
	if err != nil {
		return broadcast.Tally{}, errs.OrGaveUp(ctx, err, nil)
	}
	return survey, a.checkAllAnswered(ctx, survey)
}

// checkFleetIsNew returns ErrConfig unless the replies in survey show that no lock can be held. voting is the
// number of nodes that vote already. It may exceed 0 only if this call continues an unfinished Bootstrap of
// this Locker.
func (a *Admin) checkFleetIsNew(survey broadcast.Tally, voting int) error {
	var faults []error
	for i, reply := range survey.Replies {
		if obstacle := bootstrapObstacleByState[reply.State]; obstacle != "" {
			faults = append(faults, a.group.NodeError(i, errors.New(obstacle)))
		}
	}
	continuesEarlierCall := len(faults) == 0 && a.unfinishedBootstrap.matches(survey, a.group.Settings.MaxTTLForBootstrap()/2)
	if voting > 0 && !continuesEarlierCall {
		faults = append(faults, fmt.Errorf("%d of %d nodes are already voting", voting, a.group.Size()))
	}
	if len(faults) == 0 {
		return nil
	}
	advice := fmt.Errorf(
		"only new, empty nodes can skip quarantine: wait %v after the first lock attempt for the nodes to start "+
			"voting automatically",
		a.QuarantineDuration())
	if voting == 0 && !slices.ContainsFunc(survey.Replies, isReplica) {
		advice = fmt.Errorf("%w; or, if no locks are held and no master has just failed over, "+
			"add --force to redlock init (in Go: ForceBootstrap)", advice)
	}
	return errs.Config(append(faults, advice))
}

func isReplica(reply protocol.Reply) bool { return reply.State == protocol.StateReplica }

// floorAbove returns a token floor above the highest counter, and a minute ahead of the clocks in the replies of survey.
// Even empty nodes need a floor: they may have issued tokens before they lost their data.
func floorAbove(survey broadcast.Tally, highestCounter uint64) uint64 {
	var latestClock uint64
	for _, reply := range survey.Replies {
		latestClock = max(latestClock, reply.Now)
	}
	return floorFromClocks(latestClock+uint64(bootstrapMargin.Microseconds()), highestCounter)
}

// letAllVoteWithoutQuarantine completes the Vouch request for each node and sends it, which lets the node vote without a
// quarantine. survey has the replies that allow this, and began is a time before the nodes were asked for them.
func (a *Admin) letAllVoteWithoutQuarantine(ctx context.Context, vouch protocol.Vouch, survey broadcast.Tally, began time.Time) error {
	clocks, err := a.readClocks(ctx, survey, began)
	if err != nil {
		return err
	}
	vouched, err := a.askEach(ctx, func(i int) protocol.Request {
		surveyed := protocol.SurveyReplyOf(&survey.Replies[i])
		if surveyed.State == protocol.StateValid && !vouch.Force {
			// An earlier Bootstrap has let this node vote. Only check that it still does.
			return a.surveyRequest()
		}
		// The deadline includes the time that the slowest node took to scan its keys, not just this node.
		allowance := time.Since(began) + 2*a.group.Settings.NodeTimeout
		if vouch.Force {
			// A forced Vouch replaces an epoch. After a longer delay, that may be the epoch of a later quarantine.
			allowance = min(allowance, a.group.Settings.MinQuarantine)
		}
		// The allowance counts the delay of the survey on its way to the node a second time, so it needs a limit.
		limit := clocks.lowerBound(i) + uint64(a.longestVouchLife().Microseconds())
		forNode := vouch
		forNode.Identity = surveyed.Identity
		forNode.Deadline = min(surveyed.Now+uint64(allowance.Microseconds()), limit)
		return forNode.Request()
	})
	a.vouchedNodes.Store(int64(vouched.Count(quorum.Granted)))
	if err != nil {
		return err
	}
	if vouched.Count(quorum.Granted) < a.group.Size() {
		return errs.Detail(errs.ErrConfig,
			fmt.Errorf("%w: wait %v for the quarantine to end", errs.ErrVouchRefused, a.QuarantineDuration()))
	}
	a.tokens.Observe(vouch.Floor)
	return nil
}

// VouchedNodes returns how many nodes have agreed when this Admin last asked them to skip their quarantine. The error of
// a Bootstrap does not tell that: it is nil on nodes that vote already, and a call that fails may have reached some.
func (a *Admin) VouchedNodes() int { return int(a.vouchedNodes.Load()) }

// longestVouchLife returns for how long after its sending a node may accept a Vouch at most.
//
// On a silent connection a request is repeated after three quarters of the stall timeout (R6), and the Vouch must have
// expired by then. Otherwise its first copy could arrive after Bootstrap has succeeded, and let a node vote that has
// granted a lock and been flushed since. For the time that is left, docs/safety.md assumes that nobody flushes a node.
func (a *Admin) longestVouchLife() time.Duration {
	return max(2*a.group.Settings.NodeTimeout, a.group.Settings.StallTimeout/2)
}

// QuarantineDuration returns how long a new node has no vote if it is not bootstrapped.
func (a *Admin) QuarantineDuration() time.Duration {
	var longestLag time.Duration
	for _, n := range a.group.Nodes {
		longestLag = max(longestLag, n.ExpectedLag())
	}
	return max(a.group.MaxTTL(), a.group.Settings.MinQuarantine) + longestLag
}

// emptyFleetRecord records that Bootstrap has found all nodes new and empty.
//
// If that Bootstrap fails half way, the record lets a later call finish the remaining nodes. This is safe as
// long as none of those can have voted. Without Bootstrap, a node votes only after a quarantine of at least one
// MaxTTL. A head start may shorten that, but the node would also have to be flushed between the two calls.
type emptyFleetRecord struct {
	surveyedAt time.Time
	identities []string
}

func newEmptyFleetRecord(survey broadcast.Tally) *emptyFleetRecord {
	f := &emptyFleetRecord{surveyedAt: time.Now()}
	for _, reply := range survey.Replies {
		f.identities = append(f.identities, reply.Identity)
	}
	return f
}

// matches reports whether f is younger than maxAge and still describes the nodes: their new replies in survey
// must show that none has lost its data since. A nil f matches nothing.
func (f *emptyFleetRecord) matches(survey broadcast.Tally, maxAge time.Duration) bool {
	if f == nil || time.Since(f.surveyedAt) >= maxAge {
		return false
	}
	sameIdentity := func(identity string, r protocol.Reply) bool { return identity == r.Identity }
	return slices.EqualFunc(f.identities, survey.Replies, sameIdentity)
}
