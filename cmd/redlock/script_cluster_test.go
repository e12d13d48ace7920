package main

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/quorumlock/redlock/cmd/redlock/internal/clitest"
	"github.com/quorumlock/redlock/groups"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// This file implements the script commands for Redis Cluster and groups.

// startCluster starts the session's cluster, and sets the variables that describe it.
func (s *script) startCluster(masters int, replicated bool) {
	// The Redis default is long enough that a busy machine does not make a master look failed.
	opts := []redlocktest.Option{redlocktest.ClusterNodeTimeout(15 * time.Second)}
	if replicated {
		opts = append(opts, redlocktest.ClusterReplicas(1))
	}
	s.cluster = redlocktest.NewCluster(s.t, masters, opts...)
	s.vars["cluster"] = s.cluster.URL()
	s.vars["nodes"] = s.cluster.URL()
	s.vars["maxttl"] = clitest.SlowTTL.String()
	for i, server := range s.cluster.Servers() {
		s.vars[fmt.Sprint("node", i+1)] = server.Addr()
		s.vars[fmt.Sprint("id", i+1)] = server.ID()
	}
}

// server returns the server with index i of the session's cluster, or else that node of its fleet.
func (s *script) server(i int) *redlocktest.Node {
	if s.cluster != nil {
		return s.cluster.Servers()[i].Node
	}
	return s.Node(i)
}

// usesWholeFleet reports whether the session has standalone nodes, each of which gets every lock.
func (s *script) usesWholeFleet() bool {
	return s.cluster == nil && !strings.Contains(s.vars["nodes"], "groups=")
}

// nodesWithAllLocks returns the nodes on which a new lock can be awaited. With voters or groups there are none, so
// such a session has to wait with "until".
func (s *script) nodesWithAllLocks() []*redlocktest.Node {
	if s.usesWholeFleet() {
		return s.Nodes()
	}
	return nil
}

// lockerFor returns a new Locker for the group that stores name. It acts as another client.
func (s *script) lockerFor(name string) *redlock.Locker {
	if s.usesWholeFleet() {
		return s.mustOpenLocker()
	}
	lockers, err := groups.Open(redlock.SplitNodes(s.vars["nodes"]),
		redlock.WithTTL(clitest.SlowTTL), redlock.WithNodeTimeout(s.nodeTimeout()))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = lockers.Close() })
	return lockers.For(name)
}

// runSuggestedCommands runs the commands that "redlock doctor" advises, and waits until the cluster has settled.
func (s *script) runSuggestedCommands() {
	if _, err := exec.LookPath("redis-cli"); err != nil {
		skipUnlessRequired(s.t, "redis", "redis-cli is not installed")
	}
	_, stdout, _ := s.runRedlock(nil, []string{"doctor"})
	var report struct{ Findings []struct{ Commands []string } }
	require.NoError(s.t, json.Unmarshal([]byte(stdout), &report))
	for _, finding := range report.Findings {
		for _, command := range finding.Commands {
			words := strings.Fields(command)
			if output, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
				s.t.Fatalf("%s: %v\n%s", command, err, output)
			}
		}
	}
	require.NoError(s.t, s.cluster.AwaitHealthy())
}
