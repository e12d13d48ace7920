package wire_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	writerValue = "AAAAAAAAAAAwriter"
	readerValue = "AAAAAAAAAAA~reader"
	firstPermit = "{s}:permit:0"
)

// acquireFastCall is the code that runs the fast path of an acquire. The script is still valid without it.
const acquireFastCall = "= acquire_fast(KEYS, ARGV, ask_replicas, eviction_checks, queue_key, read_info, read_epoch_fields, find_doubt)"

// votingNode has the commands that make an empty server vote, with or without an eviction policy.
var votingNode = []string{
	"SET redlock:epoch $id|7200000|1|0|0|1", "SET redlock:identity $id|1|1000",
	"SET redlock:evictions 0|counters", "ZADD redlock:tokens -1 began",
}

// serverStates maps a state to the command that produces it on a voting node with a MaxTTL of 2 h. $id is the server's
// data identity, $now is the time in ms, and $token is the fencing token that the requests propose.
var serverStates = map[string]string{
	"usual":             "",
	"no epoch":          "DEL redlock:epoch",
	"restarted":         "SET redlock:epoch 0123456789abcdef|7200000|1|0|0|1",
	"another N":         "SET redlock:epoch $id|7200000|3|0|0|1",
	"not caught up":     "SET redlock:epoch $id|7200000|1|0|0|",
	"just promoted":     "SET redlock:epoch $id|7200000|1|$now|0|1",
	"lower MaxTTL":      "SET redlock:epoch $id|900000|1|0|0|1",
	"floor at proposal": "SET redlock:epoch $id|7200000|1|0|0|$token",
	"counter ahead":     "ZADD redlock:tokens $token " + keyspace.CounterMember("k"),
	"evicted":           "SET redlock:evictions 7|counters",
	"counters evicted":  "DEL redlock:tokens",
	"replica missing":   "CONFIG SET min-replicas-to-write 1",
	"waiter":            "ZADD redlock:queue:{k} 1 1000|BBBBBBBBBBBwaiter",
	"waiter for permit": "ZADD redlock:queue:{s}:permit 1 1000|BBBBBBBBBBBwaiter",
	"long lock":         "ZADD redlock:long $token 1:k" + writerValue,
	"resumed":           "SET redlock:queue:{k}:old " + writerValue + " EX 600",
}

// keyStates maps a state of the lock key to the command that produces it.
var keyStates = map[string]string{
	"free":            "",
	"own":             "SET $key " + writerValue + " EX 600",
	"own, longer":     "SET $key " + writerValue + " EX 36000",
	"own, forever":    "SET $key " + writerValue,
	"held by another": "SET $key other EX 600",
	"a list":          "RPUSH $key x",
}

// scriptFixture runs scripts on a real server, which it resets before each run.
type scriptFixture struct {
	*testing.T
	client   redis.UniversalClient
	identity string
	began    time.Time
}

func newScriptFixture(t *testing.T) scriptFixture {
	redlocktest.RequireServer(t)
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	// A waiter counts only while its Locker is subscribed.
	subscription := client.Subscribe(t.Context(), keyspace.Channel("BBBBBBBBBBB"))
	t.Cleanup(func() { _ = subscription.Close() })
	_, err := subscription.Receive(t.Context())
	require.NoError(t, err)
	identity := client.(*redis.Client).InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
	return scriptFixture{T: t, client: client, identity: identity, began: time.Now()}
}

func (f scriptFixture) proposedToken() uint64 { return uint64(f.began.UnixMicro()) }

// resetServer resets the server to a voting node on which held1 and held2 are locked for 10 min, and runs the setup
// commands. It returns an empty pipeline.
func (f scriptFixture) resetServer(key string, setup []string) redis.Pipeliner {
	ctx := f.Context()
	variables := strings.NewReplacer(
		"$id", f.identity, "$key", key, "$token", fmt.Sprint(f.proposedToken()), "$now", fmt.Sprint(f.began.UnixMilli()))
	reset := []string{
		"CONFIG SET min-replicas-to-write 0", "CONFIG RESETSTAT", "FLUSHDB",
		"SET held1 " + writerValue + " EX 600", "SET held2 " + writerValue + " EX 600",
	}
	pipe := f.client.Pipeline()
	for _, line := range slices.Concat(reset, votingNode, setup) {
		var words []any
		for word := range strings.FieldsSeq(variables.Replace(line)) {
			words = append(words, word)
		}
		if words != nil {
			pipe.Do(ctx, words...)
		}
	}
	_, err := pipe.Exec(ctx)
	require.Equal(f.T, "error of the setup", err, nil)
	return pipe
}

// runAndDescribe resets the server, and runs the setup and the command. It describes the result, the resulting data,
// and whether a message was published.
func (f scriptFixture) runAndDescribe(key string, setup []string, command []any) string {
	ctx := f.Context()
	pipe := f.resetServer(key, setup)
	result := pipe.Do(ctx, command...)
	holder := pipe.Get(ctx, key)
	left := pipe.PTTL(ctx, key)
	keyCount := pipe.DBSize(ctx)
	counter := pipe.ZScore(ctx, keyspace.Counters, keyspace.CounterMember(key))
	stats := pipe.Info(ctx, "commandstats")
	_, _ = pipe.Exec(ctx) // Errors are among the effects.
	return fmt.Sprintf("result %s, holder %q for %v, %d keys, counter %s, message %t",
		f.describeResult(result), holder.Val(), left.Val().Round(10*time.Minute), keyCount.Val(),
		f.describeNumber(int64(counter.Val())), strings.Contains(stats.Val(), "publish"))
}

// describeResult formats a result without the parts that depend on the time or on the script's source.
func (f scriptFixture) describeResult(result *redis.Cmd) string {
	list, err := result.Slice()
	if err != nil {
		return strings.Fields(err.Error())[0]
	}
	var receipts []any
	for i, element := range list {
		if pair, _ := element.([]any); len(pair) == 2 {
			receipts = append(receipts, pair[0])
			element = pair[1]
		}
		switch element := element.(type) {
		case int64:
			list[i] = f.describeNumber(element)
		case []any:
			if _, beginsWithPTTL := element[0].(int64); beginsWithPTTL {
				list[i] = element[1:]
			}
			if listing, isList := element[len(element)-1].([]any); isList {
				element[len(element)-1] = listing[1:] // The listing of a semaphore begins with a PTTL too.
			}
		}
	}
	return fmt.Sprint(append(list, receipts...))
}

// describeNumber replaces a token that is between a minute and an hour above the proposed one with "at the cap",
// because the exact cap depends on the server's clock.
func (f scriptFixture) describeNumber(number int64) string {
	ahead := time.Duration(number-int64(f.proposedToken())) * time.Microsecond
	if ahead >= time.Minute && ahead < time.Hour {
		return "at the cap"
	}
	return fmt.Sprint(number)
}

// requireSameEffects checks that a batch has the same effects with its normal script and with otherSource, for every
// combination of serverStates and keyStates.
func (f scriptFixture) requireSameEffects(key, otherSource string, batch ...*protocol.Request) {
	req := batch[0]
	source, _ := wire.ScriptOf(req.Op)
	require.Equal(f.T, "the scripts differ", source != otherSource, true)
	otherHash := f.client.ScriptLoad(f.Context(), otherSource).Val()
	for _, client := range []struct {
		rules    protocol.Rules
		eviction wire.EvictionState
	}{
		{protocol.Rules{N: 1, Guard: true, Fencing: true}, wire.NoEviction},
		{protocol.Rules{N: 1}, wire.NoEviction},
		{protocol.Rules{N: 1, Guard: true, Fencing: true, Lag: time.Hour}, wire.MayEvict},
	} {
		ownSource, _ := wire.ScriptWith(req.Op, &client.rules)
		require.NoError(f.T, f.client.ScriptLoad(f.Context(), ownSource).Err())
		var encoder wire.Encoder
		encoder.Configure(client.rules, 2*time.Hour, client.eviction)
		command := encoder.Encode(batch, false, wire.NewReceipt())
		otherCommand := append([]any{"evalsha", otherHash}, command[2:]...)
		for serverState, serverSetup := range serverStates {
			for keyState, keySetup := range keyStates {
				setup := []string{keySetup, serverSetup}
				what := fmt.Sprintf("%v; server: %s; key: %s", command[2:], serverState, keyState)
				require.Equal(f.T, what, f.runAndDescribe(key, setup, command), f.runAndDescribe(key, setup, otherCommand))
			}
		}
		if req.Op == protocol.OpRelease || !slowtest.Enabled() {
			return // A release does not depend on the rules, and the run with -race tries only the default ones.
		}
	}
}

func sourceWithout(op protocol.Op, code string) string {
	source, _ := wire.ScriptOf(op)
	return strings.Replace(source, code, "", 1)
}

// A fast path is only an optimisation. In every server and key state, a script must have the same effects without it.
func TestFastPaths(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	f := newScriptFixture(t)
	acquire := func(key, value string, token uint64) *protocol.Request {
		return new(protocol.Acquire{Key: key, Value: value, TTL: time.Hour, ProposedToken: token, Standing: protocol.Newcomer}.Request())
	}
	general := sourceWithout(protocol.OpAcquire, acquireFastCall)
	f.requireSameEffects("k", general, acquire("k", writerValue, f.proposedToken()))
	f.requireSameEffects("k", general, acquire("free", writerValue, f.proposedToken()), acquire("k", writerValue, f.proposedToken()))
	f.requireSameEffects("k", general, acquire("free", writerValue, f.proposedToken()), acquire("k", writerValue, 2*f.proposedToken()))
	f.requireSameEffects("k", general, acquire("k", writerValue, f.proposedToken()), acquire("k", "rival", f.proposedToken()+1))
	f.requireSameEffects("k", general, acquire("k", readerValue, f.proposedToken()))
	f.requireSameEffects(firstPermit, general, acquire(firstPermit, writerValue, f.proposedToken()))
	for key, slotCount := range map[string]int{"k": 0, firstPermit: 2} {
		yielding := protocol.Acquire{
			Key: key, Value: writerValue, TTL: time.Hour, ProposedToken: f.proposedToken(), Standing: protocol.Yielding, SlotCount: slotCount,
		}
		f.requireSameEffects(key, general, new(yielding.Request()))
	}

	release := func(key, restoreValue string) *protocol.Request {
		return new(protocol.Release{Key: key, Value: writerValue, RestoreValue: restoreValue}.Request())
	}
	general = sourceWithout(protocol.OpRelease, wire.ReleaseFastLua)
	f.requireSameEffects("k", general, release("k", ""))
	f.requireSameEffects("k", general, release("held1", ""), release("k", "old"))
	f.requireSameEffects(firstPermit, general, release("held1", ""), release(firstPermit, ""))
	f.requireSameEffects("k", general, release("held1", ""), release("held2", ""), release("k", ""))
	f.requireSameEffects("k", general, release("k", ""), release("k", ""))
	f.requireSameEffects("k", general, release("k", "old"))
	f.requireSameEffects(firstPermit, general, release(firstPermit, ""))
	f.requireSameEffects("k", general, release("held1", ""), new(protocol.Release{Key: "k", Value: readerValue}.Request()))

	general = sourceWithout(protocol.OpExtend, "replies = prolong_writers(n, shared_argument_count, shared_ttl)")
	source, _ := wire.ScriptOf(protocol.OpExtend)
	asBeforeRedis7 := strings.ReplaceAll(source, "acl_check_cmd", "no_such_function")
	for _, ttlOfOthers := range []time.Duration{time.Hour, 12 * time.Minute} {
		many := extendMany(false, []string{"held1", "k", "held2"}, ttlOfOthers, time.Hour, ttlOfOthers)
		f.requireSameEffects("k", general, many)
		f.requireSameEffects("k", asBeforeRedis7, many)
	}
}

// A fast path that never applies would pass TestFastPaths.
func TestFastPathsServeTheUsualCase(t *testing.T) {
	t.Parallel()
	f := newScriptFixture(t)
	var encoder wire.Encoder
	encoder.Configure(protocol.Rules{N: 1, Guard: true, Fencing: true}, 2*time.Hour, wire.NoEviction)
	resultOfFastPath := func(req protocol.Request, fastPath, keyState string) string {
		command := encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt)
		prelude, _, _ := strings.Cut(command[1].(string), fastPath)
		command[1] = prelude + fastPath + wire.ScriptEnd
		result, _, _ := strings.Cut(f.runAndDescribe("k", []string{keyStates[keyState]}, command), ",")
		return result
	}
	acquire := protocol.Acquire{Key: "k", Value: writerValue, TTL: time.Hour, ProposedToken: f.proposedToken()}
	require.Equal(t, "acquire", resultOfFastPath(acquire.Request(), wire.AcquireFastLua, "free"), fmt.Sprintf("result [%d]", f.proposedToken()))
	release := protocol.Release{Key: "k", Value: writerValue}
	require.Equal(t, "release", resultOfFastPath(release.Request(), wire.ReleaseFastLua, "own"), "result [1]")
}
