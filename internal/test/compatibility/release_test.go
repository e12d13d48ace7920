package compatibility_test

import (
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/test/compatibility"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// check is a test that is run on new servers for each of its releases and topologies.
type check struct {
	title string
	// since is the first release that the check applies to, or "" for all.
	since      compatibility.Release
	topologies []topology
	run        func(*testing.T, fixture)
}

var checks = []check{
	{"shares nodes with this tree", "", allTopologies, testSharing},
	{"uses nodes that this tree has bootstrapped", "", allTopologies, testRollback},
	{"this tree reads its stored data", "", allTopologies, testStoredData},
	{"this tree force-unlocks its locks", "", []topology{threeMasters, namespace}, testForceUnlockOfStoredLocks},
	{"this tree copies its long locks", "85c2d61", []topology{threeMasters, namespace, groupsOfMasters}, testStoredLongLock},
	{"all nodes restart during a MinHold of this tree", "", []topology{threeMasters, namespace}, testRollingRestartDuringMinHold},
	{"is not blocked by a MinHold of this tree", "", []topology{threeMasters}, testReleaseIsNotBlockedByMinHold},
	{"this tree copies its MinHold", "28a1098c", []topology{threeMasters}, testStoredMinHold},
	{"notices of missed deadlines are not misread", "4208a7e5", []topology{threeMasters}, testNoticesOfMissedDeadlines},
	{"respects a token floor that this tree has kept", "", persistentTopologies, testReleaseRespectsKeptFloor},
	{"this tree respects its tombstones", "3376dd3c", []topology{threeMasters, namespace}, testStoredTombstones},
	{"this tree expects the replicas that it has counted", "3376dd3c", []topology{sentinel}, testStoredReplicaCount},
	{"this tree finds a replication gap in its follow record", "3376dd3c", []topology{sentinel}, testStoredFollowRecord},
	{"this tree uses its roll call", "3376dd3c", []topology{clusterVoters}, testStoredRollCall},
	{"its ACL rules work for both versions", "3376dd3c", topologiesWithACL, testSharing},
}

// TestReleases builds a client of each release and runs all checks that apply to it. In the title of a check, "it" is
// the release.
func TestReleases(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test builds every release: set REDLOCK_TEST_LONG=1")
	}
	redlocktest.RequireServer(t)
	var clientFiles []string
	for _, release := range compatibility.Releases() {
		clientFiles = append(clientFiles, "client_"+string(release)+"_test.go")
		t.Run(string(release), func(t *testing.T) {
			old := version{name: string(release), program: release.BuildTest(t, clientFiles...)}
			for _, c := range checks {
				if release.Includes(c.since) {
					t.Run(c.title, func(t *testing.T) { c.runOnEachTopology(t, release, old) })
				}
			}
		})
	}
}

// runOnEachTopology runs the check on every topology that the release supports. The subtests mostly wait, so they run
// concurrently regardless of -parallel.
func (c check) runOnEachTopology(t *testing.T, release compatibility.Release, old version) {
	var running sync.WaitGroup
	for _, topo := range c.topologies {
		if !release.Includes(topo.since) {
			continue
		}
		running.Go(func() {
			t.Run(topo.name, func(t *testing.T) { c.run(t, fixture{deployment: topo.deploy(t), release: release, old: old}) })
		})
	}
	running.Wait()
}

// A new release must be added both to Releases and to .ci/api. Otherwise it would miss the API check or these tests.
func TestAPICheckUsesThePreviousRelease(t *testing.T) {
	script, err := os.ReadFile("../../../.ci/api")
	require.NoError(t, err)
	assignment := "baseline=" + string(compatibility.Previous())
	if !strings.Contains(string(script), assignment) {
		t.Errorf(".ci/api lacks %s", assignment)
	}
}
