package fleet

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

// These tests check the requests that a copy of long locks makes, and what it does if one is lost.

// copiedPages returns the locks in each request that has set or pruned some on the node.
func copiedPages(n *stubNode) (pages [][]protocol.LongLock) {
	for _, req := range n.received(protocol.OpCopyLongLocks) {
		if locks := protocol.ParametersOf[protocol.CopyLongLocks](&req).Locks; len(locks) > 0 {
			pages = append(pages, locks)
		}
	}
	return pages
}

func TestCopyPagesAreLimitedByCountAndSize(t *testing.T) {
	const halfPage = protocol.LongLockPageBytes/2 - len("0holder")
	for name, c := range map[string]struct {
		count, padding int
		pageSizes      []int
	}{
		"many locks":  {protocol.LongLocksPerPage + 1, 0, []int{protocol.LongLocksPerPage, 1}},
		"large locks": {5, halfPage, []int{2, 2, 1}},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			f := newFleetWithNodeBehind(2)
			for i := range c.count {
				f.nodes[1].addLongLock(strconv.Itoa(i)+strings.Repeat("k", c.padding), time.Hour)
			}
			<-f.CatchUp(0)
			var sizes []int
			for _, page := range copiedPages(f.nodes[0]) {
				sizes = append(sizes, len(page))
				isSorted := slices.IsSortedFunc(page, func(a, b protocol.LongLock) int { return strings.Compare(a.Key, b.Key) })
				require.Equal(t, "the page is sorted", isSorted, true)
			}
			require.Equal(t, "sizes", fmt.Sprint(sizes), fmt.Sprint(c.pageSizes))
		})
	}
}

// Two nodes have the lock k with different TTLs. The copy uses the longer one, and skips the expired lock.
func TestCopyUsesLongestRemainingTTLAndFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(3)
		f.nodes[0].mark.MaxTTL = time.Second
		f.nodes[1].addLongLock("k", time.Hour)
		f.nodes[1].addLongLock("gone", 0)
		f.nodes[2].addLongLock("k", time.Minute)
		<-f.CatchUp(0)
		require.Equal(t, "pages", fmt.Sprint(copiedPages(f.nodes[0])), fmt.Sprint([][]protocol.LongLock{f.nodes[1].longLocks[:1]}))
		require.Equal(t, "tombstone lookups", f.countReceived(protocol.OpFindTombstone), 0)
		copies := f.nodes[0].received(protocol.OpCopyLongLocks)
		require.Equal(t, "requests to take the turn, to copy, and to end the turn", len(copies), 3)
		require.Equal(t, "the turn at the end", protocol.ParametersOf[protocol.CopyLongLocks](&copies[2]).Turn, 0)
		catchUp := protocol.ParametersOf[protocol.CatchUp](&f.nodes[0].received(protocol.OpCatchUp)[1])
		require.Equal(t, "the MaxTTL that is expected after the probe", catchUp.SurveyedMaxTTL, quarantine)
	})
}

// The node stays in quarantine during three catch-ups. Its list of long locks is read once for each identity, which
// changes with a restart.
func TestMissedReleasesAreLookedUpOncePerRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(3)
		target := f.nodes[0]
		target.addLongLock("k", time.Hour)
		target.replyByOp[protocol.OpCatchUp] = refused
		for _, identity := range []string{"first", "first", "second"} {
			target.identity = identity
			<-f.CatchUp(0)
		}
		require.Equal(t, "readings of its list", len(target.received(protocol.OpReadLongLocks)), 2)
		copies := target.received(protocol.OpCopyLongLocks)
		require.Equal(t, "the turn at the end", protocol.ParametersOf[protocol.CopyLongLocks](&copies[len(copies)-1]).Turn, 0)
	})
}

// The test drops the first request of the copy, then the second, and so on, until a run drops none. Reads are slow
// enough that the client must renew its turn (its exclusive right to copy) after each one.
func TestCopyIsRetriedAfterAnyLostRequest(t *testing.T) {
	for lost, isLast := 1, false; !isLast; lost++ {
		isLast = true
		runInVirtualTime(t, fmt.Sprint("request ", lost), func(t *testing.T) {
			f := newFleetWithNodeBehind(3)
			f.nodes[1].addLongLock("k", time.Hour)
			count := 0
			f.beforeReply = func(_ *stubNode, req protocol.Request) {
				if req.Op == protocol.OpReadLongLocks || req.Op == protocol.OpFindTombstone {
					time.Sleep(2 * f.group.Settings.NodeTimeout)
				}
				copyLocks, _ := req.Parameters.(protocol.CopyLongLocks)
				if req.Op != protocol.OpReadLongLocks && copyLocks.Turn == 0 {
					return
				}
				count++
				if count == lost {
					f.lostRequest = f.requestCount
				}
			}
			plan, _ := f.planCatchUp(0)
			_, retry := f.sendCatchUp(0, plan)
			isLast = f.lostRequest == 0
			require.Equal(t, "retry", retry, !isLast)
			catchUp := protocol.ParametersOf[protocol.CatchUp](&f.nodes[0].received(protocol.OpCatchUp)[1])
			require.Equal(t, "the copy counts as complete", catchUp.LongLockStep == protocol.LongLocksDone, isLast)
		})
	}
}

// Renewals keep adding entries after the cursor. A client that kept reading would hold the turn, so that no other client
// could copy, and would never ask the node to vote after waiting out the locks.
func TestCopyEndsIfTheListChangesFasterThanItIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(2)
		source := f.nodes[1]
		source.addLongLock("k", time.Hour)
		endless := protocol.LongLockPage{Votes: true, Cursor: "next", Locks: source.longLocks, Unread: 9}
		source.replyByOp[protocol.OpReadLongLocks] = endless.Reply()
		f.lostRequest = 1000 // This ends the test if the client does not give up.
		plan, _ := f.planCatchUp(0)
		err := f.newCopyJob(0, plan).run()
		require.Equal(t, "the client has given up", errors.Is(err, errReadTooSlow), true)
		require.Equal(t, "pages", len(source.received(protocol.OpReadLongLocks)), maxReadsPerEntry*10)
	})
}

// If round trips are slow, more locks may be added during each than a small page holds.
func TestReadThatFallsBehindAsksForFullPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(2)
		f.beginsWithSmallPages.Store(true)
		source := f.nodes[1]
		source.addLongLock("k", time.Hour)
		endless := protocol.LongLockPage{Votes: true, Cursor: "next", Locks: source.longLocks, Unread: 1}
		source.replyByOp[protocol.OpReadLongLocks] = endless.Reply()
		plan, _ := f.planCatchUp(0)
		_ = f.newCopyJob(0, plan).run()
		reads := source.received(protocol.OpReadLongLocks)
		require.Equal(t, "the size within the initial list", protocol.ParametersOf[protocol.ReadLongLocks](&reads[1]).MaxBytes, firstPageBytes)
		require.Equal(t, "the size beyond it", protocol.ParametersOf[protocol.ReadLongLocks](&reads[3]).MaxBytes, protocol.LongLockPageBytes)
	})
}

// The turn is a client's exclusive right to copy locks to a node. Node 0 refuses it, so the job must stop before it
// asks for tombstones (records of releases).
func TestCopyEndsIfItLosesItsTurnWhileItLooksForTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleetWithNodeBehind(3)
		plan, _ := f.planCatchUp(0)
		f.nodes[0].replyByOp[protocol.OpCopyLongLocks] = refused
		_, err := f.newCopyJob(0, plan).finishReleases([]protocol.LongLock{{Entry: protocol.Entry{Key: "k", Value: "holder"}}})
		require.Equal(t, "error", err, errCopyRefused)
		require.Equal(t, "tombstone lookups", f.countReceived(protocol.OpFindTombstone), 0)
	})
}
