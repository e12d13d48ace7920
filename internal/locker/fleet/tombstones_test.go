package fleet

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// A tombstone records on a node that a long lock was released. A catch-up uses it to finish the release on nodes that
// missed it, instead of copying the lock. The helpers are in copy_test.go.

// acquireOnAll gives all nodes the lock "k".
func acquireOnAll(nodes []*modelNode) {
	for _, n := range nodes {
		n.acquireForAnHour("k")
	}
}

// assertNodesWithLock checks how many nodes have the lock "k".
func assertNodesWithLock(t *testing.T, nodes []*modelNode, want int) {
	t.Helper()
	got := 0
	for _, n := range nodes {
		if holder, _ := n.Get("k"); holder != "" {
			got++
		}
	}
	if got != want {
		t.Errorf("%d nodes have the lock, want %d", got, want)
	}
}

func TestMissedReleaseIsFinishedInsteadOfCopied(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireOnAll(nodes)
		nodes[2].release("k")
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		<-admin.CatchUp(0)
		assertNodesWithLock(t, nodes, 0)
		if !nodes[0].votes() || nodes[0].Stats.Copied > 0 {
			t.Errorf("the node votes: %t, and has received %d copies", nodes[0].votes(), nodes[0].Stats.Copied)
		}
	})
}

func TestReleaseThatIsMissedDuringTheCopyIsFinished(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireOnAll(nodes)
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		nodes[1].beforePage(2, func() { nodes[2].release("k") })
		<-admin.CatchUp(0)
		assertNodesWithLock(t, nodes, 0)
	})
}

func TestReleasedLockLeavesANodeAtTheStartOfItsQuarantine(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireOnAll(nodes)
		nodes[0].acquireForAnHour("in a round that is under way")
		nodes[1].release("k")
		nodes[2].release("k")
		nodes[0].restartWithData()
		<-admin.CatchUp(0)
		assertNodesWithLock(t, nodes, 0)
		if _, left := nodes[0].Get("in a round that is under way"); left != time.Hour {
			t.Errorf("a lock without a tombstone has %v left", left)
		}
	})
}

func TestTombstonesOfAForcedUnlockCountOnlyIfNoMajorityIsLeft(t *testing.T) {
	for forcedNodes, holders := range map[int]int{1: 2, 2: 0} {
		runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
			acquireOnAll(nodes)
			for _, n := range nodes[1 : 1+forcedNodes] {
				n.execute(protocol.Force{Key: "k"}.Request())
			}
			nodes[0].restartWithData()
			time.Sleep(quarantine)
			<-admin.CatchUp(0)
			assertNodesWithLock(t, nodes, holders)
		})
	}
}

// Each node is a source of the others, so the second reading finds the copies on all of them.
func TestLockReleasedWhileAllNodesCatchUpStaysReleased(t *testing.T) {
	for name, end := range map[string]node.Request{
		"release":       protocol.Release{Key: "k", Value: "holder"}.Request(),
		"forced unlock": protocol.Force{Key: "k"}.Request(),
	} {
		t.Run(name, func(t *testing.T) {
			runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
				acquireOnAll(nodes)
				for _, n := range nodes {
					n.restartWithData()
				}
				time.Sleep(2 * quarantine)
				nodes[0].beforeCopy(func(copyRequest node.Request) {
					for _, n := range nodes {
						n.execute(end)
						n.execute(copyRequest)
					}
				})
				<-admin.CatchUp(0)
				assertNodesWithLock(t, nodes, 0)
			})
		})
	}
}

// The release leaves no tombstone on the empty node, which then takes the copy and is its own source.
func TestReleaseThatReachesAnEmptyNodeBeforeItsCopyIsFinished(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireOnAll(nodes)
		nodes[0].restartEmpty()
		nodes[1].restartEmpty()
		time.Sleep(2 * quarantine)
		nodes[0].beforeCopy(func(node.Request) {
			for _, n := range nodes {
				n.release("k")
			}
		})
		<-admin.CatchUp(0)
		assertNodesWithLock(t, nodes, 0)
	})
}
