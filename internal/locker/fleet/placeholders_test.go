package fleet

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
)

const dailyJob = "daily"

// leavePlaceholder stores and lists the placeholder of a one-day MinHold on each node.
func leavePlaceholder(key string, nodes ...*modelNode) {
	const day = 24 * time.Hour
	for _, n := range nodes {
		n.Put(key, "ended", day)
		n.execute(protocol.Extend{Key: key, Value: "ended", TTL: day, Placeholder: true}.Request())
	}
}

func (n *modelNode) hasPlaceholder(key string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	value, _ := n.Get(key)
	return value == "ended"
}

// unresponsiveNode times out on every request.
type unresponsiveNode struct{}

func (unresponsiveNode) Addr() string { return "unresponsive" }

func (unresponsiveNode) Send(_ protocol.Request, done func(protocol.Reply)) { done(timedOut) }

func TestPlaceholderIsCopiedAndNodeVotesWhileAnotherIsDown(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		replaceNode(admin, 2, unresponsiveNode{})
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		<-admin.CatchUp(0)
		require.Equal(t, "votes", nodes[0].votes(), true)
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
	})
}

func TestPlaceholdersAreCopiedOnceDuringEachQuarantine(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		for range 2 {
			nodes[0].restartEmpty()
			reads := 0
			nodes[1].beforePage(2, func() { reads++ })
			for range 5 {
				<-admin.CatchUp(0)
				time.Sleep(time.Second)
			}
			require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
			require.Equal(t, "repeated readings", reads, 0)
			time.Sleep(quarantine)
		}
	})
}

func TestPlaceholderIsCopiedBeforeTheVoteIfItsKeyWasTakenAtFirst(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes[1])
		nodes[0].Put(dailyJob, "from a snapshot", quarantine/2)
		nodes[0].restartWithData()
		time.Sleep(time.Second)
		<-admin.CatchUp(0)
		time.Sleep(quarantine - time.Second)
		nodes[1].beforePage(1, func() { time.Sleep(admin.group.Settings.NodeTimeout / 2) })
		<-admin.CatchUp(0)
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
	})
}

func TestSlowCopyOfPlaceholdersContinuesAfterTheVote(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		const count = 2 * protocol.LongLocksPerPage
		for i := range count {
			leavePlaceholder(strconv.Itoa(i), nodes[1])
			time.Sleep(time.Millisecond) // Entries with the same expiry would share a page.
		}
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		nodes[1].beforePage(2, func() { time.Sleep(time.Second) })
		began := time.Now()
		<-admin.CatchUp(0)
		require.Equal(t, "delay", time.Since(began), admin.group.Settings.NodeTimeout)
		require.Equal(t, "votes", nodes[0].votes(), true)
		admin.Wait()
		require.Equal(t, "placeholders", len(nodes[0].Held("")), count)
	})
}

func TestFinalCopyOfPlaceholdersIgnoresAnAbandonedTurn(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		// The copy needs a second request for the placeholder of the second source.
		leavePlaceholder("other", nodes...)
		leavePlaceholder(dailyJob, nodes[0], nodes[2])
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		nodes[0].execute(protocol.CopyPlaceholders{Copier: "exited", Turn: admin.copyTurn()}.Request())
		<-admin.CatchUp(0)
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
	})
}

func TestCatchUpFinishesTheForceUnlockOfAPlaceholder(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		for _, n := range nodes[1:] {
			n.execute(protocol.Force{Key: dailyJob, Values: []string{"ended"}}.Request())
		}
		nodes[0].restartWithData()
		<-admin.CatchUp(0)
		synctest.Wait()
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), false)
	})
}

func TestForceBootstrapAcceptsAndCopiesPlaceholders(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		nodes[0].restartEmpty()
		nodes[1].restartEmpty()
		nodes[2].restartWithData()
		require.NoError(t, ForceBootstrap(t.Context(), admin))
		for _, n := range nodes {
			require.Equal(t, "has the placeholder", n.hasPlaceholder(dailyJob), true)
		}
	})
}

// Fifty clients that all read every list to its end would overload the nodes.
func TestCopyOfPlaceholdersStopsWithoutTheTurn(t *testing.T) {
	for phase, test := range map[string]struct {
		sinceRestart time.Duration
		wantPages    int
	}{
		"during the quarantine": {sinceRestart: time.Second, wantPages: 0},
		"after the quarantine":  {sinceRestart: quarantine, wantPages: 1},
	} {
		runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
			leavePlaceholder(dailyJob, nodes...)
			nodes[0].restartEmpty()
			time.Sleep(test.sinceRestart)
			nodes[0].execute(protocol.CopyPlaceholders{Copier: "other", Turn: admin.copyTurn()}.Request())
			pages := 0
			for _, source := range nodes[1:] {
				source.beforePage(1, func() {
					pages++
					time.Sleep(2 * admin.group.Settings.NodeTimeout)
				})
			}
			<-admin.CatchUp(0)
			admin.Wait()
			require.Equal(t, "pages read "+phase, pages, test.wantPages)
		})
	}
}

// flakyNode times out on the first request of an operation.
type flakyNode struct {
	*modelNode
	op        protocol.Op
	hasFailed bool
}

func (n *flakyNode) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == n.op && !n.hasFailed {
		n.hasFailed = true
		done(timedOut)
		return
	}
	n.modelNode.Send(req, done)
}

// A node that is too full rejects the copy. Even a final copy must find that out before it reads the node's list, because
// the reply could cause an eviction.
func TestFinalCopyOfPlaceholdersReadsNoPageIfTheTargetRejectsIt(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		replaceNode(admin, 0, &flakyNode{modelNode: nodes[0], op: protocol.OpCopyPlaceholders})
		nodes[0].beforePage(1, func() { t.Error("the copy has read a page") })
		err := admin.copyPlaceholders(placeholderPlan{target: 0, sources: []int{0}, isFinal: true})
		require.Equal(t, "the copy has failed", err != nil, true)
	})
}

func TestPlaceholderIsCopiedFromASourceThatMissesTheFirstPass(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes[0], nodes[1])
		leavePlaceholder("other", nodes...)
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		replaceNode(admin, 1, &flakyNode{modelNode: nodes[1], op: protocol.OpMark})
		<-admin.CatchUp(0)
		require.Equal(t, "votes", nodes[0].votes(), true)
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
	})
}

func TestPlaceholderIsNotCopiedIfItsKeyHasAnotherHolder(t *testing.T) {
	for _, holderIsReported := range []bool{true, false} {
		runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
			leavePlaceholder(dailyJob, nodes[2])
			nodes[1].Put(dailyJob, "holder", time.Minute)
			if !holderIsReported {
				replaceNode(admin, 1, &flakyNode{modelNode: nodes[1], op: protocol.OpInspect})
			}
			nodes[0].restartEmpty()
			time.Sleep(quarantine)
			<-admin.CatchUp(0)
			require.Equal(t, "votes", nodes[0].votes(), true)
			require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), false)
		})
	}
}

// hookedNode calls a function before it executes each request of an operation.
type hookedNode struct {
	*modelNode
	op     protocol.Op
	before func()
}

func (n hookedNode) Send(req protocol.Request, done func(protocol.Reply)) {
	if req.Op == n.op {
		n.before()
	}
	n.modelNode.Send(req, done)
}

func TestPlaceholderIsCopiedDespiteTheValuesOfFailingAttempts(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes[2])
		attempts := 0
		replaceNode(admin, 1, hookedNode{nodes[1], protocol.OpInspect, func() {
			attempts++
			nodes[1].Put(dailyJob, strconv.Itoa(attempts), time.Second)
		}})
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		<-admin.CatchUp(0)
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
	})
}

func TestPlaceholderIsCopiedIfItsKeyIsBrieflyTakenOnTheTarget(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		nodes[0].Put(dailyJob, "attempt", 10*time.Millisecond)
		<-admin.CatchUp(0)
		require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), true)
	})
}

func TestContestedCopyOfPlaceholdersIsRepeatedAfterAPause(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		const pause = quarantine / maxContestedCopiesPerQuarantine
		leavePlaceholder(dailyJob, nodes[2])
		nodes[1].Put(dailyJob, "leftover", pause/4)
		nodes[0].restartEmpty()
		for _, want := range []bool{false, false, true} {
			<-admin.CatchUp(0)
			time.Sleep(pause / 2)
			require.Equal(t, "has the placeholder", nodes[0].hasPlaceholder(dailyJob), want)
		}
	})
}

func TestCatchUpWaitsOneNodeTimeoutForAllFinalCopies(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		leavePlaceholder(dailyJob, nodes...)
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		replaceNode(admin, 0, hookedNode{nodes[0], protocol.OpCopyPlaceholders, func() { time.Sleep(time.Second) }})
		replaceNode(admin, 1, &flakyNode{modelNode: nodes[1], op: protocol.OpMark})
		began := time.Now()
		<-admin.CatchUp(0)
		// The second node timeout is the pause between the two passes.
		require.Equal(t, "delay", time.Since(began), 2*admin.group.Settings.NodeTimeout)
		admin.Wait()
	})
}

// replaceNode sends the requests for node i to sender.
func replaceNode(admin *Admin, i int, sender fakenode.Sender) {
	admin.group.Nodes[i] = fakenode.WithMaxTTL(sender, admin.group.Settings.MaxTTL)
}
