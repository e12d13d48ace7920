package fleet

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
)

// The helpers are in copy_test.go.

// leaseOnAll gives all nodes the lock "k".
func leaseOnAll(nodes []*modelNode) {
	for _, n := range nodes {
		n.lease("k")
	}
}

// wantHolders checks how many nodes have the lock "k".
func wantHolders(t *testing.T, nodes []*modelNode, want int) {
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

func TestAMissedReleaseIsFinishedInsteadOfCopied(t *testing.T) {
	onFleet(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leaseOnAll(nodes)
		nodes[2].release("k")
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		<-admin.CatchUp(0)
		wantHolders(t, nodes, 0)
		if !nodes[0].votes() || nodes[0].Seen.Copied > 0 {
			t.Errorf("the node votes: %t, and has got %d copies", nodes[0].votes(), nodes[0].Seen.Copied)
		}
	})
}

func TestAReleaseThatIsMissedDuringTheCopyIsFinished(t *testing.T) {
	onFleet(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leaseOnAll(nodes)
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		nodes[1].beforePage(2, func() { nodes[2].release("k") })
		<-admin.CatchUp(0)
		wantHolders(t, nodes, 0)
	})
}

func TestAReleasedLockLeavesANodeAtTheStartOfItsQuarantine(t *testing.T) {
	onFleet(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leaseOnAll(nodes)
		nodes[0].lease("in a round that is under way")
		nodes[1].release("k")
		nodes[2].release("k")
		nodes[0].restartWithData()
		<-admin.CatchUp(0)
		wantHolders(t, nodes, 0)
		if _, left := nodes[0].Get("in a round that is under way"); left != time.Hour {
			t.Errorf("a lock without a tombstone has %v left", left)
		}
	})
}

func TestTombstonesOfAForcedUnlockCountOnlyIfNoMajorityIsLeft(t *testing.T) {
	for forcedNodes, holders := range map[int]int{1: 2, 2: 0} {
		onFleet(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
			leaseOnAll(nodes)
			for _, n := range nodes[1 : 1+forcedNodes] {
				n.ask(protocol.Force{Key: "k"}.Request())
			}
			nodes[0].restartWithData()
			time.Sleep(quarantine)
			<-admin.CatchUp(0)
			wantHolders(t, nodes, holders)
		})
	}
}

// Each node is a source of the others, so the second reading finds the copies on all of them.
func TestALockThatEndsWhileAllNodesCatchUpStaysEnded(t *testing.T) {
	for name, end := range map[string]node.Request{
		"release":       protocol.Release{Key: "k", Value: "holder"}.Request(),
		"forced unlock": protocol.Force{Key: "k"}.Request(),
	} {
		t.Run(name, func(t *testing.T) {
			onFleet(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
				leaseOnAll(nodes)
				for _, n := range nodes {
					n.restartWithData()
				}
				time.Sleep(2 * quarantine)
				nodes[0].beforeCopy(func(copyRequest node.Request) {
					for _, n := range nodes {
						n.ask(end)
						n.ask(copyRequest)
					}
				})
				<-admin.CatchUp(0)
				wantHolders(t, nodes, 0)
			})
		})
	}
}

// The release leaves no tombstone on the empty node, which then takes the copy and is its own source.
func TestAReleaseThatReachesAnEmptyNodeBeforeItsCopyIsFinished(t *testing.T) {
	onFleet(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leaseOnAll(nodes)
		nodes[0].restartEmpty()
		nodes[1].restartEmpty()
		time.Sleep(2 * quarantine)
		nodes[0].beforeCopy(func(node.Request) {
			for _, n := range nodes {
				n.release("k")
			}
		})
		<-admin.CatchUp(0)
		wantHolders(t, nodes, 0)
	})
}
