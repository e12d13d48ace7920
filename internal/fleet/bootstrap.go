package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/redlock/internal/broadcast"
	"github.com/quorumlock/redlock/internal/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
)

// bootstrapMargin is added to the token floor of a Bootstrap. It covers tokens that were counted up from
// an earlier floor while the clocks of the nodes stood still, as coarse and simulated clocks do. A
// catch-up needs no margin, because the clocks move on during the quarantine.
const bootstrapMargin = 10 * time.Millisecond

// bootstrapObstacles has, for each state in which a node cannot be bootstrapped, the reason for the user.
var bootstrapObstacles = map[node.State]string{
	node.Epoch:   "has an epoch that is not valid: it restarted, is in quarantine, or is used with another number of nodes",
	node.Keys:    "has keys that may be locks",
	node.Replica: "is a replica",
}

// Bootstrap implements redlock.Locker.Bootstrap. It surveys all nodes, and if all are new and empty, it
// vouches for each of them.
func (a *Admin) Bootstrap(ctx context.Context) error {
	if !a.group.Settings.RestartGuard {
		// Without the restart guard there is no quarantine to skip. Only ErrClosed is left to report.
		return a.group.CheckOpen(context.Background())
	}
	a.bootstrapMu.Lock()
	defer a.bootstrapMu.Unlock()

	began := time.Now()
	survey, err := a.askAll(ctx, a.surveyRequest())
	if err != nil {
		return err
	}
	voting := broadcast.Count(survey.Replies, func(r *node.Reply) bool { return r.State == node.Valid })
	if voting == a.group.Size() {
		// The fleet is in use, so a node that is found empty from now on has lost its data.
		a.unfinishedBootstrap = nil
		return nil
	}
	if err := a.checkFleetIsNew(survey, voting); err != nil {
		return err
	}
	if voting == 0 {
		a.unfinishedBootstrap = newEmptyFleet(survey)
	}
	if err := a.vouchForAll(ctx, survey, began); err != nil {
		return err
	}
	a.unfinishedBootstrap = nil
	return nil
}

// surveyRequest asks a node whether it is new, and free of keys that may be locks of this Locker.
func (a *Admin) surveyRequest() node.Request {
	return protocol.Survey{Pattern: a.group.Settings.Keys.Pattern("")}.Request()
}

// checkFleetIsNew returns ErrConfig unless the survey shows that no lock can be held. voting is the number of
// nodes that vote already. Such nodes are allowed only if an unfinished Bootstrap of this Locker made them
// vote.
func (a *Admin) checkFleetIsNew(survey broadcast.Tally, voting int) error {
	var faults []error
	for i, reply := range survey.Replies {
		if obstacle := bootstrapObstacles[reply.State]; obstacle != "" {
			faults = append(faults, a.group.NodeError(i, errors.New(obstacle)))
		}
	}
	continuesEarlierCall := len(faults) == 0 && a.unfinishedBootstrap.matches(survey, a.group.Settings.MaxTTL/2)
	if voting > 0 && !continuesEarlierCall {
		faults = append(faults, fmt.Errorf("%d of %d nodes are in use already", voting, a.group.Size()))
	}
	if len(faults) == 0 {
		return nil
	}
	advice := fmt.Errorf(
		"only new and empty nodes can skip their quarantine: wait %v from the first attempt to lock, and they vote by themselves",
		a.quarantine())
	return errs.Config(append(faults, advice))
}

// vouchForAll sends each surveyed node a Vouch, which lets it vote without a quarantine. began is a time
// before the survey was sent.
func (a *Admin) vouchForAll(ctx context.Context, survey broadcast.Tally, began time.Time) error {
	var latestClock uint64
	for _, reply := range survey.Replies {
		latestClock = max(latestClock, reply.Now)
	}
	// Even empty nodes need a floor: they may have given tokens before they lost their data.
	floor := floorFromClocks(latestClock+uint64(bootstrapMargin.Microseconds()), 0)

	vouched, err := a.askEach(ctx, func(i int) node.Request {
		surveyed := protocol.SurveyReplyOf(&survey.Replies[i])
		if surveyed.State == node.Valid {
			// An earlier call has vouched for this node, which now only has to confirm that it still votes.
			return a.surveyRequest()
		}
		// The deadline allows for the whole survey, since other nodes may have had more keys to scan.
		allowance := time.Since(began) + 2*a.group.Settings.NodeTimeout
		deadline := surveyed.Now + uint64(allowance.Microseconds())
		return protocol.Vouch{Identity: surveyed.Identity, Floor: floor, Deadline: deadline}.Request()
	})
	if err != nil {
		return err
	}
	if vouched.Count(quorum.Granted) < a.group.Size() {
		return errs.Detail(errs.ErrConfig, fmt.Errorf("a node changed while Bootstrap looked at it: wait %v", a.quarantine()))
	}
	a.tokens.Observe(floor)
	return nil
}

// quarantine returns how long a new node has no vote if it is not bootstrapped.
func (a *Admin) quarantine() time.Duration {
	return max(a.group.MaxTTL(), a.group.Settings.MinQuarantine)
}

// emptyFleet records that a survey has found all nodes new and empty.
//
// If Bootstrap then reaches only some nodes, a later call may continue with the others for as long as none
// of them can have voted. To vote without Bootstrap, a node would first have to sit out a quarantine of
// at least one MaxTTL.
type emptyFleet struct {
	surveyedAt time.Time
	identities []string
}

func newEmptyFleet(survey broadcast.Tally) *emptyFleet {
	f := &emptyFleet{surveyedAt: time.Now()}
	for _, reply := range survey.Replies {
		f.identities = append(f.identities, reply.Identity)
	}
	return f
}

// matches reports whether the record is younger than maxAge, and a new survey shows that no node has lost
// its data since. A nil record matches nothing.
func (f *emptyFleet) matches(survey broadcast.Tally, maxAge time.Duration) bool {
	if f == nil || time.Since(f.surveyedAt) >= maxAge {
		return false
	}
	sameIdentity := func(identity string, r node.Reply) bool { return identity == r.Identity }
	return slices.EqualFunc(f.identities, survey.Replies, sameIdentity)
}
