package benchcmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/keyspace"
)

// runIDLength keeps the private namespaces short, because every request repeats them.
const runIDLength = 8

// runner makes the measurements of one run.
type runner struct {
	flags  *Command
	stderr io.Writer
	report report
	// id is part of every private namespace. It is random, so that concurrent runs share no keys.
	id string
	// fleets holds the private fleets that cleanUp must remove.
	fleets []*privateFleet
	// step is the number of the current step in the progress line.
	step int
}

func newRunner(flags *Command, stderr io.Writer) *runner {
	return &runner{flags: flags, stderr: stderr, id: rand.Text()[:runIDLength], report: report{Source: flags.source()}}
}

// run fills in r.report, stopping at the first error. It cleans up before it returns, because printing the report to a
// closed pipe ends the process.
func (r *runner) run(ctx context.Context) error {
	showProgress(r.stderr, "Preparing the nodes …")
	defer showProgress(r.stderr, "")
	if r.report.Source != givenNodes {
		started, err := r.flags.startNodes()
		if err != nil {
			return err
		}
		defer started.Close()
		r.flags.Nodes = started.URLs()
	}
	// These Lockers only validate the URLs and flags. They write nothing.
	validated, err := r.flags.OpenUnguarded()
	if err != nil {
		return err
	}
	_ = validated.Close()

	defer r.cleanUp()
	return r.measure(ctx)
}

// measure prepares the private fleets and runs all workloads on them.
func (r *runner) measure(ctx context.Context) error {
	allNodes := r.newFleet("all", r.flags.Fleets()...)
	if err := allNodes.open(contendingLockers); err != nil {
		return err
	}
	if err := allNodes.activate(ctx); err != nil {
		return err
	}
	r.report.isBestEffort = r.flags.IsBestEffort()
	r.report.Nodes = r.checkNodes(ctx, allNodes.nodes())
	if err := checkQuorum(r.report.Nodes); err != nil {
		return err
	}
	if err := r.measureComparison(ctx, allNodes); err != nil {
		return err
	}
	if err := r.measureContention(ctx, allNodes); err != nil {
		return err
	}
	r.report.Summary = r.report.summarize()
	return nil
}

// measureComparison compares allNodes with the plain lock and with smaller fleets, and then closes their connections.
func (r *runner) measureComparison(ctx context.Context, allNodes *privateFleet) error {
	statuses := slices.Clone(splitIntoGroups(r.report.Nodes)[0])
	statuses = slices.DeleteFunc(statuses, func(s nodeStatus) bool { return !s.isUsable() })
	usable := usableNodes(statuses)
	plain := newPlainLock(ctx, allNodes, usable[0])
	defer plain.close()
	r.report.PlainConnections = len(plain.connections)
	candidates := []candidate{newCandidate(plainKind, usable[:1], 0, plain.cycle)}
	for _, size := range subsetSizes(allNodes.nodesByGroup) {
		subset := r.newFleet(strconv.Itoa(size), usable[:size])
		defer subset.close()
		if err := subset.open(1); err != nil {
			return err
		}
		if err := subset.activate(ctx); err != nil {
			return err
		}
		candidates = append(candidates, newCandidate(redlockKind, subset.nodes(), toleratedInFleet(statuses[:size]), subset.uncontendedCycle))
	}
	candidates = append(candidates, newCandidate(redlockKind, allNodes.nodes(), toleratedFailures(r.report.Nodes), allNodes.uncontendedCycle))
	return r.compare(ctx, candidates)
}

// subsetSizes returns the smaller node counts that are compared with all nodes. None exceeds a quorum of one group, so
// there are always enough usable nodes.
func subsetSizes(nodesByGroup []connect.Fleet) []int {
	switch {
	case len(nodesByGroup[0]) >= 5:
		return []int{1, 3}
	case len(slices.Concat(nodesByGroup...)) > 1:
		return []int{1}
	}
	return nil
}

// newFleet returns a private fleet and registers it for cleanup. Fleets that share a node need different labels.
func (r *runner) newFleet(label string, nodesByGroup ...connect.Fleet) *privateFleet {
	fleet := newPrivateFleet(r.flags, r.id+":"+label, nodesByGroup)
	r.fleets = append(r.fleets, fleet)
	return fleet
}

// cleanUp closes all private fleets and deletes their keys. It warns about each node on which keys may remain.
func (r *runner) cleanUp() {
	var closing sync.WaitGroup
	for _, fleet := range r.fleets {
		r.report.UnconfirmedReleases += int(fleet.unconfirmedReleases.Load())
		closing.Go(fleet.close)
	}
	closing.Wait()
	if r.report.Source != givenNodes {
		return // The keys disappear with the servers.
	}
	failures := deleteKeys(r.flags.AllNodes(), r.fleets, r.flags.plainTimeout())
	for i, status := range r.report.Nodes {
		if failures[i] == nil || !status.isUsable() {
			continue
		}
		warning := fmt.Sprintf("redlock: cannot clean up node %s: %v; manually delete its keys that match %s",
			status.Name, failures[i], keyspace.BenchPattern(r.id))
		showProgress(r.stderr, "")
		fmt.Fprintln(r.stderr, display.Printable(warning))
	}
}
