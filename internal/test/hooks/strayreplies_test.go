package hooks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/redisnode"
	"github.com/quorumlock/redlock/internal/redis/transport"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// resultHook calls change with the commands of each pipeline, after their results have arrived.
type resultHook struct {
	hook
	change func([]redis.Cmder)
}

func (h resultHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		h.change(cmds)
		return err
	}
}

// onResult calls change for each command of an operation that has a result, one at a time.
func onResult(clients []redis.UniversalClient, op protocol.Op, change func(*redis.Cmd)) {
	var mu sync.Mutex
	for _, client := range clients {
		client.AddHook(resultHook{change: func(cmds []redis.Cmder) {
			mu.Lock()
			defer mu.Unlock()
			for _, cmd := range cmds {
				command, ok := wire.ParseCommand(cmd.Args())
				if ok && command.Op == op && cmd.(*redis.Cmd).Val() != nil {
					change(cmd.(*redis.Cmd))
				}
			}
		}})
	}
}

// replayFirst returns a function that gives the result of the first command to the next count commands.
func replayFirst(count int) func(*redis.Cmd) {
	var first *redis.Cmd
	return func(cmd *redis.Cmd) {
		if first == nil {
			first = redis.NewCmdResult(cmd.Val(), nil)
		} else if count > 0 {
			count--
			cmd.SetVal(first.Val())
		}
	}
}

// always is a count for replayFirst that no test reaches.
const always = 1 << 30

func newBootstrappedFleet(t *testing.T) *redlocktest.Fleet {
	fleet := newFleet(t)
	require.NoError(t, fleet.Locker(t).Close())
	return fleet
}

func sendAndWait(n nodeapi.Node, req protocol.Request) protocol.Reply {
	replies := make(chan protocol.Reply, 1)
	n.Send(req, func(reply protocol.Reply) { replies <- reply })
	return <-replies
}

func newNode(t *testing.T, client redis.UniversalClient, options nodeapi.Options) *transport.Router {
	options.Timeout = time.Second
	options.Rules = protocol.Rules{Guard: true, Fencing: true, N: 3, MaxTTL: 10 * time.Second}
	n := redisnode.New(client, options)
	t.Cleanup(n.Close)
	return n
}

func assertStrayReply(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, nodeerror.ErrStrayReply) {
		t.Errorf("%s: got %v, want a stray reply", what, err)
	}
}

// A hook replaces every later result of an operation with its first result. The second request must fail with
// ErrStrayReply, which means that the reply belongs to a different request.
func TestReplyToAnIdenticalEarlierRequestIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newBootstrappedFleet(t)
		for _, op := range []protocol.Op{
			protocol.OpAcquire, protocol.OpAcquireAll, protocol.OpExtend, protocol.OpResume, protocol.OpFence, protocol.OpRelease, protocol.OpPoll,
			protocol.OpCheckHolder, protocol.OpMark, protocol.OpSurvey, protocol.OpCatchUp, protocol.OpVouch, protocol.OpReadLongLocks,
		} {
			clients := newClients(t, fleet)
			onResult(clients, op, replayFirst(always))
			n := newNode(t, clients[0], nodeapi.Options{})
			req := protocol.Request{Op: op, Key: "k", Value: "0", TTL: time.Second, All: []protocol.Entry{{Key: "k", Value: "0"}}}
			require.NoError(t, sendAndWait(n, req).Err)
			assertStrayReply(t, op.String(), sendAndWait(n, req).Err)
		}
	})
}

func TestHandshakeRejectsTheReplyToAnEarlierHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newBootstrappedFleet(t))
		onResult(clients, protocol.OpAdmit, replayFirst(always))
		n := newNode(t, clients[0], nodeapi.Options{})
		require.NoError(t, n.Check(t.Context()))
		assertStrayReply(t, "Check", n.Check(t.Context()))
	})
}

// The hook copies the first node's grant to the other nodes. The attempt must fail and be rolled back.
func TestGrantFromOneNodeDoesNotCountForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newBootstrappedFleet(t)
		for name, clients := range map[string][]redis.UniversalClient{
			"own connections": newClients(t, fleet),
			"borrowed pools":  wrapClients(newClients(t, fleet)),
		} {
			onResult(clients, protocol.OpAcquire, replayFirst(always))
			_, err := newLocker(t, clients, new(logBuffer).option()).TryLock(t.Context(), name)
			assertStrayReply(t, name, err)
			synctest.Wait()
			_, err = fleet.Locker(t).TryLock(t.Context(), name)
			require.NoError(t, err)
		}
	})
}

// After a single stray reply, the node retries the request and returns the server's real answer.
func TestOneStrayReplyIsReportedAndCostsNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newBootstrappedFleet(t))
		onResult(clients, protocol.OpAcquire, replayFirst(1))
		var reports []error
		n := newNode(t, clients[0], nodeapi.Options{OnStatusChange: func(_ string, err error) { reports = append(reports, err) }})
		sendAndWait(n, protocol.Acquire{Key: "k", Value: "holder", TTL: time.Second}.Request())
		reply := sendAndWait(n, protocol.Acquire{Key: "k", Value: "rival", TTL: time.Second}.Request())
		if reply.Vote != quorum.Refused {
			t.Errorf("got %+v, want a refusal", reply)
		}
		if !slices.Equal(reports, []error{nodeerror.ErrStrayReply, nil}) {
			t.Errorf("the node reported %v, want the stray reply and then its recovery", reports)
		}
	})
}

// On each node, a hook replaces the second and third renewal results with the first. The lock must survive.
func TestStrayRenewalsOnEveryNodeLoseNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newBootstrappedFleet(t))
		for i := range clients {
			onResult(clients[i:i+1], protocol.OpExtend, replayFirst(2))
		}
		lock, err := newLocker(t, clients, new(logBuffer).option()).Lock(t.Context(), "k", redlock.TTL(time.Second))
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.NoError(t, lock.Err())
	})
}

// Two locks are renewed in one request, and the hook swaps their results. Lock 0 has been overwritten, so it must not
// be extended by the result for lock 1.
func TestResultsSwappedWithinABundleExtendNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newBootstrappedFleet(t)
		clients := newClients(t, fleet)
		onResult(clients, protocol.OpExtend, func(cmd *redis.Cmd) { slices.Reverse(cmd.Val().([]any)) })
		locker := newLocker(t, clients, new(logBuffer).option())
		var locks []*redlock.Lock
		for i := range 2 {
			lock, err := locker.Lock(t.Context(), fmt.Sprint(i), redlock.TTL(time.Second))
			require.NoError(t, err)
			locks = append(locks, lock)
		}
		synctest.Wait()
		for _, n := range fleet.Nodes() {
			require.NoError(t, n.Client().Set(t.Context(), "0", "rival", 0).Err())
		}
		until := locks[0].Until()
		time.Sleep(time.Second / 2)
		if locks[0].Until().After(until) {
			t.Error("an overwritten lock was renewed by the result for another lock")
		}
	})
}

// The script runs, but its reply is replaced by NOSCRIPT. Running either operation again could harm the next holder.
func TestStrayNoScriptDoesNotRepeatForceUnlockOrHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newBootstrappedFleet(t)
		for _, op := range []protocol.Op{protocol.OpForce, protocol.OpHandoff} {
			clients := newClients(t, fleet)
			noScript := clients[0].EvalSha(t.Context(), strings.Repeat("0", 40), nil).Err()
			var runs atomic.Int32
			onResult(clients, op, func(cmd *redis.Cmd) {
				runs.Add(1)
				cmd.SetVal(nil)
				cmd.SetErr(noScript)
			})
			sendAndWait(newNode(t, clients[0], nodeapi.Options{}),
				protocol.Request{Op: op, Key: "k", Value: "v", TTL: time.Second})
			if runs.Load() != 1 {
				t.Errorf("%s has run %d times", op, runs.Load())
			}
		}
	})
}

// After a stray NOSCRIPT, a repair runs twice, and finds the key that its first run has written. That must not count as
// a vote.
func TestRepairDoesNotVoteAfterAStrayNoScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newBootstrappedFleet(t))
		noScript := clients[0].EvalSha(t.Context(), strings.Repeat("0", 40), nil).Err()
		onResult(clients, protocol.OpExtend, func(cmd *redis.Cmd) {
			if cmd.Name() == "evalsha" {
				cmd.SetVal(nil)
				cmd.SetErr(noScript)
			}
		})
		n := newNode(t, clients[0], nodeapi.Options{})
		for _, key := range []string{"loads the script", "runs twice"} {
			reply := sendAndWait(n, protocol.Extend{Key: key, Value: "v", TTL: time.Second, Repair: true}.Request())
			if reply.Vote != quorum.Unknown {
				t.Errorf("the repair that %s is %v", key, reply.Vote)
			}
		}
	})
}

// A hook replaces every later acquire result with the first. The node must not reconnect for each of these stray
// replies, and other operations must work afterwards.
func TestPersistentStrayRepliesCauseFewReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newBootstrappedFleet(t))
		onResult(clients, protocol.OpAcquire, replayFirst(always))
		var handshakes atomic.Int32
		onResult(clients, protocol.OpAdmit, func(*redis.Cmd) { handshakes.Add(1) })
		n := newNode(t, clients[0], nodeapi.Options{})
		for range 40 {
			sendAndWait(n, protocol.Acquire{Key: "k", Value: "v", TTL: time.Second}.Request())
			sendAndWait(n, protocol.Release{Key: "k", Value: "v"}.Request())
			time.Sleep(10 * time.Millisecond)
		}
		if handshakes.Load() > 6 {
			t.Errorf("%d handshakes, want two for each of three batches", handshakes.Load())
		}
		time.Sleep(time.Second)
		require.NoError(t, sendAndWait(n, protocol.Inspect{Key: "k"}.Request()).Err)
	})
}

// A hook replaces the first result of each pipeline, where INFO text is expected, with a number. The node must report
// that the reply belongs to a different request.
func TestNumberInPlaceOfInfoIsAStrayReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := newClients(t, newBootstrappedFleet(t))
		var isShifted atomic.Bool
		clients[0].AddHook(resultHook{change: func(cmds []redis.Cmder) {
			if isShifted.Load() {
				cmds[0].(*redis.Cmd).SetVal(int64(1))
			}
		}})
		n := newNode(t, wrapClients(clients)[0], nodeapi.Options{})
		inspect := protocol.Inspect{Key: "k"}.Request()
		require.NoError(t, sendAndWait(n, inspect).Err)
		isShifted.Store(true)
		assertStrayReply(t, "the request", sendAndWait(n, inspect).Err)
		assertStrayReply(t, "a handshake", n.Check(t.Context()))
	})
}
