package servercheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
)

// These errors say why a roll call has left the lag in place.
var (
	errOwnerForgotten = errors.New(
		"the previous master of the hash slot is no longer a cluster member and may still be running")
	errSlotClaimed   = errors.New("this server also claims to be the master of the hash slot")
	errKnowsStranger = errors.New("this server reports a cluster member that is unknown to the master of the hash slot")
	errTwin          = errors.New("another process is running with the same ID as the master of the hash slot")
	errMayBeTwin     = errors.New(
		"a server that does not report its ID is using the previous address of the hash slot's master")
)

// RollCall shows that a hash slot has no double: every other member of the cluster says itself that it is not the
// slot's master (R18). The view of the slot's own server would prove nothing, since a restart and gossip both
// refresh the times of its pongs.
type RollCall struct {
	Slot driver.HashSlot
	// View is that of the slot's server, and RunID its run_id, which may be empty.
	View  ClusterView
	RunID string
	// PreviousOwner is the OwnerName of the last server that is known to have been the only master, or empty.
	PreviousOwner string
	// AddressTimeout is how long to wait for an address at which no server need be.
	AddressTimeout time.Duration
}

// OwnerName returns the text by which a hash slot records that this member is its master.
func (m ClusterMember) OwnerName() string { return m.ID + "@" + m.Addr }

// Run asks the members, and returns the latest of their clocks. An error means that there may be a double.
func (r RollCall) Run(ctx context.Context) (latestClock time.Time, err error) {
	previousID, previousAddr, _ := strings.Cut(r.PreviousOwner, "@")
	// CLUSTER FORGET stops no master.
	if previousID != "" && !r.knows(previousID) {
		return time.Time{}, errOwnerForgotten
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	twinCheck := make(chan error, 1)
	go func() { twinCheck <- r.checkForTwin(ctx, previousID, previousAddr) }()

	// Failed members come first, so that a master which is down costs the healthy ones no connection.
	healthy, failed := splitByHealth(slices.DeleteFunc(slices.Clone(r.View.Members), ClusterMember.IsMyself))
	clocks := []time.Time{r.View.Now}
	for _, members := range [][]ClusterMember{failed, healthy} {
		answers, err := r.askAll(ctx, members)
		if err != nil {
			return time.Time{}, err
		}
		clocks = append(clocks, answers...)
	}
	if err := <-twinCheck; err != nil {
		return time.Time{}, err
	}
	return slices.MaxFunc(clocks, time.Time.Compare), nil
}

// askAll asks members at the same time, and returns their clocks, or the first error.
func (r RollCall) askAll(ctx context.Context, members []ClusterMember) ([]time.Time, error) {
	type answer struct {
		clock time.Time
		err   error
	}
	answers := make(chan answer, len(members))
	for _, member := range members {
		go func() {
			clock, err := r.ask(ctx, member)
			answers <- answer{clock: clock, err: err}
		}()
	}
	var clocks []time.Time
	for range members {
		a := <-answers
		if a.err != nil {
			return nil, a.err
		}
		clocks = append(clocks, a.clock)
	}
	return clocks, nil
}

// ask returns the clock of a member that is no double, and knows of no member that the roll call would miss.
func (r RollCall) ask(ctx context.Context, member ClusterMember) (time.Time, error) {
	view, err := askMember(ctx, r.Slot.Members, member)
	isStranger := func(m ClusterMember) bool { return !r.knows(m.ID) }
	switch {
	case err != nil:
		return time.Time{}, err
	case view.Myself().HasSlot(r.Slot.Number):
		return time.Time{}, fmt.Errorf("%s: %w", member.Addr, errSlotClaimed)
	case slices.ContainsFunc(view.Members, isStranger):
		return time.Time{}, fmt.Errorf("%s: %w", member.Addr, errKnowsStranger)
	}
	return view.Now, nil
}

// checkForTwin looks for the previous owner at its old address, if it had the ID of the slot's server. The server may
// have been started with a copy of its nodes.conf, and then no member lists both. Silence has to pass, because a pod
// that restarts leaves its old address behind too.
//
// That address may have gone to anybody, and any user of the locks can write the record. So it gets no login unless a
// member has it, and a server that wants one counts as a twin.
func (r RollCall) checkForTwin(ctx context.Context, previousID, previousAddr string) error {
	if previousID != r.View.Myself().ID {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.AddressTimeout)
	defer cancel()
	reply, err := r.Slot.Members.Ask(ctx, r.memberAt(previousAddr))
	if err != nil && nodeerror.ServerReplied(err) {
		return fmt.Errorf("%s: %w", previousAddr, errMayBeTwin)
	}
	found := ClusterView{Members: ParseClusterNodes(reply.ClusterNodes)}.Myself()
	if found.ID == previousID && InfoField(reply.ServerInfo, "run_id") != r.RunID {
		return fmt.Errorf("%s: %w", previousAddr, errTwin)
	}
	return nil
}

// memberAt returns the member that has an address. Its ID is empty if there is none.
func (r RollCall) memberAt(addr string) driver.Member {
	for _, m := range r.View.Members {
		if m.Addr == addr {
			return m.Member
		}
	}
	return driver.Member{Addr: addr}
}

func (r RollCall) knows(id string) bool {
	return slices.ContainsFunc(r.View.Members, func(m ClusterMember) bool { return m.ID == id })
}
