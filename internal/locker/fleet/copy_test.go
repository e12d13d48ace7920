package fleet

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/locker/tokens"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/model"
	"github.com/quorumlock/redlock/quorum"
)

// A node that catches up after a restart receives a copy of the long locks (those above the MaxTTL) from the other
// nodes. These tests inject an event between two steps of that copy. internal/test/acceptance tests it with the real
// scripts.

const quarantine = 10 * time.Second

var rules = protocol.Rules{Guard: true, Fencing: true, MaxTTL: quarantine, MinQuarantine: quarantine, N: 3}

// modelNode replies synchronously, using the in-memory model of the Lua scripts.
type modelNode struct {
	model.Server
	name string
	// mu guards the server and before, because placeholders are copied concurrently with the catch-up.
	mu sync.Mutex
	// before, if set, is called before each request of the catch-up.
	before func(req protocol.Request)
}

func (n *modelNode) Addr() string { return n.name }

func (n *modelNode) Send(req protocol.Request, done func(protocol.Reply)) {
	n.mu.Lock()
	before := n.before
	n.mu.Unlock()
	if before != nil {
		before(req)
	}
	done(n.execute(req))
}

func (n *modelNode) execute(req protocol.Request) protocol.Reply {
	n.mu.Lock()
	defer n.mu.Unlock()
	return wire.ParseReply(&req, wire.Result{Value: n.Answer(&rules, &req)}, &rules)
}

func (n *modelNode) votes() bool { return n.execute(protocol.Mark{}.Request()).Vote == quorum.Granted }

func (n *modelNode) acquireForAnHour(key string) {
	n.execute(protocol.Acquire{Key: key, Value: "holder", TTL: time.Hour}.Request())
}

func (n *modelNode) release(key string) {
	n.execute(protocol.Release{Key: key, Value: "holder"}.Request())
}

// releaseWithoutTombstone releases the key like the rollback of a failed Resume.
func (n *modelNode) releaseWithoutTombstone(key string) {
	n.execute(protocol.Release{Key: key, Value: "holder", RestoreValue: "gone"}.Request())
}

// restartEmpty makes the node lose its data, and starts its quarantine.
func (n *modelNode) restartEmpty() {
	n.mu.Lock()
	n.Data = model.NewData()
	n.mu.Unlock()
	n.restartWithData()
}

// restartWithData starts the node's quarantine.
func (n *modelNode) restartWithData() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.Identity += "0"
	n.Start(n.Identity)
	n.Quarantine(rules, quarantine)
}

// beforePage calls f before the node reads the given page of its list. Pages count from 1, across readings.
func (n *modelNode) beforePage(number int, f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.before = func(req protocol.Request) {
		if req.Op != protocol.OpReadLongLocks {
			return
		}
		number--
		if number == 0 {
			f()
		}
	}
}

// beforeCopy calls f once, with the first request that brings the node a lock, before the node executes it.
func (n *modelNode) beforeCopy(f func(copyRequest protocol.Request)) {
	n.before = func(req protocol.Request) {
		if req.Op == protocol.OpCopyLongLocks && len(protocol.ParametersOf[protocol.CopyLongLocks](&req).Locks) > 0 {
			n.before = nil
			f(req)
		}
	}
}

// runWithModelNodes runs f in virtual time, with three voting nodes and their Admin.
func runWithModelNodes(t *testing.T, f func(t *testing.T, admin *Admin, nodes []*modelNode)) {
	synctest.Test(t, func(t *testing.T) {
		options := settings.Defaults()
		options.Resolve()
		group := &broadcast.Group{
			Settings:     &options,
			Clock:        bootclock.New(func(time.Time) time.Duration { return 0 }),
			NewNodeError: func(addr string, err error) error { return fmt.Errorf("%s: %w", addr, err) },
		}
		var nodes []*modelNode
		for i := range rules.N {
			n := &modelNode{name: strconv.Itoa(i)}
			n.Server = model.Server{Identity: n.name, Data: model.NewData(), Clock: func() int64 { return time.Now().UnixNano() }}
			n.Publish = func(_, _ string) bool { return false }
			n.execute(protocol.Vouch{Identity: n.Identity, Floor: 1, MaxTTL: quarantine}.Request())
			nodes = append(nodes, n)
			group.Nodes = append(group.Nodes, fakenode.WithMaxTTL(n, options.MaxTTL))
		}
		f(t, NewAdmin(group, tokens.NewProposer(true)), nodes)
	})
}

// The release leaves no tombstone, so the catch-up copies the released lock to node 0. It then finds
// that no other node has the lock, and cuts the copy's TTL from an hour to one quarantine.
func TestLockThatIsReleasedDuringTheCopyIsPruned(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		nodes[1].acquireForAnHour("k")
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		// Node 1 has been read by then, and the copy is still to come.
		nodes[2].beforePage(1, func() {
			for _, n := range nodes {
				n.releaseWithoutTombstone("k")
			}
		})
		<-admin.CatchUp(0)
		if _, left := nodes[0].Get("k"); !nodes[0].votes() || left != quarantine {
			t.Errorf("the node votes: %t; its copy of the released lock has %v left", nodes[0].votes(), left)
		}
	})
}

// The locks of node 1 fill two pages. It briefly loses them just before the first, second or third page request of the
// catch-up. Node 0 must still receive every lock, without a shortened TTL.
func TestCopyRestartsIfASourceLosesItsData(t *testing.T) {
	for page := 1; page <= 3; page++ {
		runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
			for i := range protocol.LongLocksPerPage + 1 {
				nodes[1].acquireForAnHour(strconv.Itoa(i))
				time.Sleep(time.Millisecond)
			}
			nodes[0].restartEmpty()
			time.Sleep(quarantine)
			nodes[1].beforePage(page, func() {
				data := nodes[1].Data
				nodes[1].restartEmpty()
				// The node is back with its locks before the catch-up looks at it again.
				nodes[1].before = func(protocol.Request) { nodes[1].Data = data }
			})
			<-admin.CatchUp(0)
			if held := len(nodes[0].Held("")); !nodes[0].votes() || held != protocol.LongLocksPerPage+1 {
				t.Errorf("page %d: the node votes: %t, with %d locks", page, nodes[0].votes(), held)
			}
			if _, left := nodes[0].Get("0"); left < time.Minute {
				t.Errorf("page %d: a held lock was pruned, and has %v left", page, left)
			}
		})
	}
}

// The client is suspended between two pages. Meanwhile the source restarts, and gets its locks back in another order.
func TestPagesOfTwoListsAreNotJoined(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		source := nodes[1]
		for i := range protocol.LongLocksPerPage {
			source.acquireForAnHour(strconv.Itoa(i))
		}
		time.Sleep(time.Millisecond)
		source.acquireForAnHour("last")
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		source.beforePage(2, func() {
			source.Identity = "restarted"
			source.Data = model.NewData()
			source.execute(protocol.Vouch{Identity: source.Identity, Floor: 1, MaxTTL: quarantine}.Request())
			source.execute(protocol.Acquire{Key: "last", Value: "holder", TTL: time.Minute}.Request())
		})
		<-admin.CatchUp(0)
		if holder, _ := nodes[0].Get("last"); !nodes[0].votes() || holder == "" {
			t.Errorf("the node votes: %t, and the key has %q", nodes[0].votes(), holder)
		}
	})
}

func TestNothingIsCopiedDuringTheQuarantine(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		nodes[1].acquireForAnHour("k")
		nodes[0].restartEmpty()
		time.Sleep(quarantine - time.Millisecond)
		<-admin.CatchUp(0)
		if nodes[0].votes() || nodes[0].Stats.Copied > 0 {
			t.Errorf("the node votes: %t, and has received %d copies", nodes[0].votes(), nodes[0].Stats.Copied)
		}
	})
}

// Only one client at a time may copy locks to a node. Here a client reserves that turn for a second, and never uses it.
func TestCopyWaitsUntilADeadClientsTurnExpires(t *testing.T) {
	runWithModelNodes(t, func(t *testing.T, admin *Admin, nodes []*modelNode) {
		nodes[1].acquireForAnHour("k")
		nodes[0].restartEmpty()
		time.Sleep(quarantine)
		began := time.Now()
		nodes[0].execute(protocol.CopyLongLocks{Copier: "dead", Turn: time.Second, SurveyedAt: uint64(began.UnixMicro())}.Request())
		<-admin.CatchUp(0)
		if holder, _ := nodes[0].Get("k"); !nodes[0].votes() || holder == "" || time.Since(began) < time.Second {
			t.Errorf("after %v the node votes: %t, and the key has %q", time.Since(began), nodes[0].votes(), holder)
		}
	})
}
