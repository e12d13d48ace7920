package chaoscmd

import (
	"errors"
	"fmt"
	"sync"

	"github.com/quorumlock/redlock/chaos"
	"github.com/quorumlock/redlock/cmd/redlock/internal/cli"
	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
	"github.com/quorumlock/redlock/cmd/redlock/internal/display"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/address"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// runOnUserNodes runs the suite on the user's masters. Faults are injected only by proxies in front of them.
func (s *session) runOnUserNodes(nodes connect.Flags, config chaos.Config) {
	result, err := s.runThroughProxies(nodes, config)
	if err != nil {
		// The suite does not support best effort, so the error must not suggest it.
		if text, found := cli.CutBestEffortAdvice(err.Error()); found {
			err = errors.New(text)
		}
	}
	s.addResult("nodes", result, err)
}

func (s *session) runThroughProxies(nodes connect.Flags, config chaos.Config) (*chaos.Found, error) {
	addresses, _ := address.ParseList(nodes.Nodes) // OpenUnguarded reports what is wrong with them.
	if address.GroupCount(addresses) > 1 {
		return nil, errors.New("the chaos suite does not support multiple groups: " +
			"remove ?groups= and use a dedicated --namespace")
	}
	// This Locker finds what is wrong with the list as a whole, such as a duplicate or two namespaces.
	locker, err := nodes.OpenUnguarded()
	if err != nil {
		return nil, err
	}
	_ = locker.Close()
	fleet := address.Fleets(addresses)[0]
	if err := s.checkWithoutProxies(fleet); err != nil {
		return nil, err
	}

	proxies, err := redlocktest.Before(nodes.Nodes)
	if err != nil {
		return nil, err
	}
	defer proxies.Close()
	// Without these names, errors would show the ports of the proxies, which the user does not know.
	var names []string
	for _, a := range fleet {
		names = append(names, a.Name())
	}
	return chaos.Attack(s.ctx, proxies, s.withProgressPrinting(config, nil),
		redlock.WithNamespace(string(nodes.Keys().Namespace)), redlock.WithNodeNames(names...))
}

// checkWithoutProxies connects to each node directly. Behind a proxy, an untrusted certificate, a missing socket and
// a dead Sentinel all look like a closed connection.
//
// It returns an error if permanent errors rule out a quorum. Otherwise it only prints the errors, because the suite
// waits for nodes that are still starting.
func (s *session) checkWithoutProxies(fleet []*address.Address) error {
	results := make([]error, len(fleet))
	var checks sync.WaitGroup
	for i, a := range fleet {
		checks.Go(func() { results[i] = s.checkNode(a) })
	}
	checks.Wait()
	if s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	var faults []error
	mayVote := len(results)
	for i, err := range results {
		if err == nil {
			continue
		}
		cause, _ := cli.CutBestEffortAdvice(err.Error())
		faults = append(faults, fmt.Errorf("node %s: %w", fleet[i].Name(), errors.New(cause)))
		if _, permanent := nodeerror.Explain(err); permanent {
			mayVote--
		}
	}
	if mayVote < quorum.Majority(len(results)) {
		return errs.Join(faults...)
	}
	for _, fault := range faults {
		fmt.Fprintln(s.stdout, display.Printable(fault.Error()))
	}
	return nil
}

// checkNode returns the error with which a Locker would fail to use the node at an address.
func (s *session) checkNode(a *address.Address) error {
	const timeout = connect.DiagnosticTimeout
	client := a.NewClient(timeout)
	defer client.Close()
	conn := redisnode.InSlot(client, a.HashSlot, nodeapi.Options{Timeout: timeout})
	defer conn.Close()
	return conn.Check(s.ctx)
}
