package fleet

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
)

// A tombstone records on a node that a long lock was released. A catch-up uses it to finish the release on nodes that
// missed it, instead of copying the lock. The helpers are in copy_test.go.

// acquireLongLockOnAll gives all nodes the lock "k".
func acquireLongLockOnAll(nodes []*modelNode) {
	for _, n := range nodes {
		n.acquireForAnHour("k")
	}
}

// assertCountOfNodesWithLock checks how many nodes have the lock "k".
func assertCountOfNodesWithLock(t *testing.T, nodes []*modelNode, want int) {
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

// Only node 2 sees the release of k, and records it in a tombstone. The catch-up of node 0 must delete the lock from
// node 1 instead of copying it.
func TestMissedReleaseIsFinishedInsteadOfCopied(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireLongLockOnAll(nodes)
		nodes[2].release("k")
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		<-admin.CatchUp(0)
		assertCountOfNodesWithLock(t, nodes, 0)
		if !nodes[0].votes() || nodes[0].Stats.Copied > 0 {
			t.Errorf("the node votes: %t, and has received %d copies", nodes[0].votes(), nodes[0].Stats.Copied)
		}
	})
}

// A catch-up reads the other nodes' locks before and after it copies them. Between the two readings, only node 2 sees
// the release of k. The catch-up must then release k on all nodes.
func TestReleaseThatIsMissedDuringTheCopyIsFinished(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireLongLockOnAll(nodes)
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		nodes[1].beforePage(2, func() { nodes[2].release("k") })
		<-admin.CatchUp(0)
		assertCountOfNodesWithLock(t, nodes, 0)
	})
}

// Node 0 misses the release of k, which the other nodes record in tombstones. The catch-up deletes k without waiting
// for the quarantine to end. It keeps the other lock, whose acquisition may still be in progress.
func TestReleasedLockLeavesANodeAtTheStartOfItsQuarantine(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireLongLockOnAll(nodes)
		nodes[0].acquireForAnHour("in a round that is under way")
		nodes[1].release("k")
		nodes[2].release("k")
		nodes[0].restartWithData()
		<-admin.CatchUp(0)
		assertCountOfNodesWithLock(t, nodes, 0)
		if _, left := nodes[0].Get("in a round that is under way"); left != time.Hour {
			t.Errorf("a lock without a tombstone has %v left", left)
		}
	})
}

// ForceUnlock deletes k from one or two of the three nodes, and records that in tombstones. The catch-up deletes the
// remaining keys only if they are no longer a majority.
func TestTombstonesOfAForcedUnlockCountOnlyIfNoMajorityIsLeft(t *testing.T) {
	for forcedNodes, holders := range map[int]int{1: 2, 2: 0} {
		runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
			acquireLongLockOnAll(nodes)
			for _, n := range nodes[1 : 1+forcedNodes] {
				n.execute(protocol.Force{Key: "k", Values: []string{"holder"}}.Request())
			}
			nodes[0].restartWithData()
			time.Sleep(quarantine)
			<-admin.CatchUp(0)
			assertCountOfNodesWithLock(t, nodes, holders)
		})
	}
}

// The lock k is released just before a stale copy of it reaches every node. Comparing the nodes cannot reveal that, so
// the catch-up must rely on the tombstones (records of the release) to delete the copies.
func TestLockReleasedWhileAllNodesCatchUpStaysReleased(t *testing.T) {
	for name, end := range map[string]protocol.Request{
		"release":       protocol.Release{Key: "k", Value: "holder"}.Request(),
		"forced unlock": protocol.Force{Key: "k", Values: []string{"holder"}}.Request(),
	} {
		t.Run(name, func(t *testing.T) {
			runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
				acquireLongLockOnAll(nodes)
				for _, n := range nodes {
					n.restartWithData()
				}
				time.Sleep(2 * quarantine)
				nodes[0].beforeCopy(func(copyRequest protocol.Request) {
					for _, n := range nodes {
						n.execute(end)
						n.execute(copyRequest)
					}
				})
				<-admin.CatchUp(0)
				assertCountOfNodesWithLock(t, nodes, 0)
			})
		})
	}
}

// Only node 2 still has the lock k. It is released on all nodes just before the catch-up copies it to node 0. Node 0 is
// empty, so it stores no tombstone (a record of the release) and accepts the stale copy. The catch-up must find the
// tombstone on node 2, and delete the copy.
func TestCatchUpRemovesALockReleasedJustBeforeItsCopyArrives(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		acquireLongLockOnAll(nodes)
		nodes[0].restartEmpty()
		nodes[1].restartEmpty()
		time.Sleep(2 * quarantine)
		nodes[0].beforeCopy(func(protocol.Request) {
			for _, n := range nodes {
				n.release("k")
			}
		})
		<-admin.CatchUp(0)
		assertCountOfNodesWithLock(t, nodes, 0)
	})
}
