package compatibility_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/quorumlock/redlock/internal/test/compatibility"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlocktest"
)

// check is a test that is run on new servers for each of its releases and layouts.
type check struct {
	title string
	// since is the first release that the check applies to, or "" for all.
	since   compatibility.Release
	layouts []layout
	run     func(*testing.T, bed)
}

var checks = []check{
	{"shares nodes with this tree", "", allLayouts, testSharing},
	{"uses nodes that this tree has prepared", "", allLayouts, testRollBack},
	{"this tree opens what it has stored", "", allLayouts, testStoredData},
	{"this tree copies its long locks", "85c2d61", []layout{threeMasters, namespace, groupsOfMasters}, testStoredLongLock},
	{"a node restarts during a MinHold of this tree", "", []layout{threeMasters}, testRestartDuringMinHold},
	{"copies a MinHold of this tree", "85c2d61", []layout{threeMasters, namespace}, testReleaseCopiesMinHold},
	{"this tree heeds its tombstones", "3376dd3c", []layout{threeMasters, namespace}, testStoredTombstones},
	{"this tree expects the replicas that it has counted", "3376dd3c", []layout{sentinel}, testStoredReplicaCount},
	{"this tree finds a break in its follow record", "3376dd3c", []layout{sentinel}, testStoredFollowRecord},
	{"this tree uses its roll call", "3376dd3c", []layout{clusterVoters}, testStoredRollCall},
	{"its ACL lines serve both", "3376dd3c", layoutsWithACL, testSharing},
}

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
					t.Run(c.title, func(t *testing.T) { c.runOnEachLayout(t, release, old) })
				}
			}
		})
	}
}

// runOnEachLayout runs the layouts that the release can use at once, whatever the flag -parallel says. They mostly wait.
func (c check) runOnEachLayout(t *testing.T, release compatibility.Release, old version) {
	var running sync.WaitGroup
	for _, l := range c.layouts {
		if !release.Includes(l.since) {
			continue
		}
		running.Go(func() {
			t.Run(l.name, func(t *testing.T) { c.run(t, bed{deployment: l.deploy(t), release: release, old: old}) })
		})
	}
	running.Wait()
}

// A release that one list lacks would go without half of its checks.
func TestAPICheckHasTheSameReleases(t *testing.T) {
	script, err := os.ReadFile("../../../.ci/api")
	require.NoError(t, err)
	list := "released=(" + strings.Trim(fmt.Sprint(compatibility.Releases()), "[]") + ")"
	if !strings.Contains(string(script), list) {
		t.Errorf(".ci/api lacks the line %s", list)
	}
}
