package compatibility_test

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/test/compatibility"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// format numbers the layouts of the data on a node. Each one adds to the one before.
type format int

const (
	// format1 has locks, readers, permits, token counters and the epoch.
	format1 format = iota + 1
	// format2 adds long locks, namespaces, groups, clusters and the witness.
	format2
	// format3 adds tombstones, the follow record and roll calls.
	format3
)

// check is a test that is run on new servers for each of its topologies. In its title, "it" is the release.
type check struct {
	title string
	// since is the first format that the check applies to, or 0 for all.
	since      format
	topologies []topology
	run        func(*testing.T, fixture)
}

// storedDataChecks need the release only to write the data.
var storedDataChecks = []check{
	{"this tree reads its stored data", format1, allTopologies, testStoredData},
	{"this tree force-unlocks its locks", format1, []topology{threeMasters, namespace}, testForceUnlockOfStoredLocks},
	{"this tree keeps its token floor", format1, persistentTopologies, testStoredFloor},
	{"this tree copies its long locks", format2, []topology{threeMasters, namespace, groupsOfMasters}, testStoredLongLock},
	{"this tree respects its tombstones", format3, []topology{threeMasters, namespace}, testStoredTombstones},
	{"this tree expects the replicas that it has counted", format3, []topology{sentinel}, testStoredReplicaCount},
	{"this tree finds a replication gap in its follow record", format3, []topology{sentinel}, testStoredFollowRecord},
	{"this tree uses its roll call", format3, []topology{clusterVoters}, testStoredRollCall},
}

// previousReleaseChecks cover a rollout and a rollback, in which both versions use the nodes.
var previousReleaseChecks = []check{
	{title: "shares nodes with this tree", topologies: allTopologies, run: testSharing},
	{title: "its ACL rules work for both versions", topologies: topologiesWithACL, run: testSharing},
	{title: "Fair calls of both are served in order", topologies: []topology{threeMasters}, run: testFairOrder},
	{title: "uses nodes that this tree has bootstrapped", topologies: allTopologies, run: testRollback},
	{title: "all nodes restart during a MinHold of this tree", topologies: []topology{threeMasters, namespace}, run: testRollingRestartDuringMinHold},
	{title: "is not blocked by a MinHold of this tree", topologies: []topology{threeMasters}, run: testReleaseIsNotBlockedByMinHold},
	{title: "this tree copies its MinHold", topologies: []topology{threeMasters}, run: testStoredMinHold},
	{title: "both obey notices of missed deadlines", topologies: []topology{threeMasters}, run: testNoticesOfMissedDeadlines},
	{title: "respects a token floor that this tree has kept", topologies: persistentTopologies, run: testReleaseRespectsKeptFloor},
}

func TestPreviousRelease(t *testing.T) {
	runChecks(t, compatibility.Previous, format3, slices.Concat(previousReleaseChecks, storedDataChecks))
}

func TestFormat1(t *testing.T) { runChecks(t, "4403c7a", format1, storedDataChecks) }

func TestFormat2(t *testing.T) { runChecks(t, "85c2d61", format2, storedDataChecks) }

func TestFormat3(t *testing.T) { runChecks(t, "3376dd3c", format3, storedDataChecks) }

// runChecks builds a client of the release, and runs the checks that apply to the format that it writes.
func runChecks(t *testing.T, release compatibility.Release, written format, checks []check) {
	if os.Getenv("REDLOCK_TEST_LONG") == "" {
		t.Skip("this test builds a release: set REDLOCK_TEST_LONG=1")
	}
	redlocktest.RequireServer(t)
	clientFiles := []string{"client_format1_test.go"}
	if written >= format2 {
		clientFiles = append(clientFiles, "client_format2_test.go")
	}
	old := version{name: string(release), program: release.BuildTest(t, clientFiles...)}
	for _, c := range checks {
		if written >= c.since {
			t.Run(c.title, func(t *testing.T) { c.runOnEachTopology(t, written, old) })
		}
	}
}

// runOnEachTopology runs the check on every topology that the format supports. The subtests mostly wait, so they run
// concurrently regardless of -parallel.
func (c check) runOnEachTopology(t *testing.T, written format, old version) {
	var running sync.WaitGroup
	for _, topo := range c.topologies {
		if written < topo.since {
			continue
		}
		running.Go(func() {
			t.Run(topo.name, func(t *testing.T) { c.run(t, fixture{deployment: topo.deploy(t), format: written, old: old}) })
		})
	}
	running.Wait()
}

// A new release must be entered both in Previous and in .ci/api. Otherwise it would miss the API check or these tests.
func TestAPICheckUsesThePreviousRelease(t *testing.T) {
	script, err := os.ReadFile("../../../.ci/api")
	require.NoError(t, err)
	assignment := "baseline=" + string(compatibility.Previous)
	if !strings.Contains(string(script), assignment) {
		t.Errorf(".ci/api lacks %s", assignment)
	}
}
