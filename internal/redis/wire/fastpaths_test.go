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
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlocktest"
)

const (
	writer = "AAAAAAAAAAAwriter"
	reader = "AAAAAAAAAAA~reader"
	permit = "{s}:permit:0"
)

// acquireFastCall is the code that runs the fast path of an acquire. The script is still valid without it.
const acquireFastCall = "= acquire_fast(KEYS, ARGV, ask_replicas, eviction_checks, queue_key, read_info, read_epoch_fields, find_doubt)"

// votingNode has the commands that make an empty server vote, with or without an eviction policy.
var votingNode = []string{
	"SET redlock:epoch $id|7200000|1|0|0|1", "SET redlock:identity $id|1|1000",
	"SET redlock:evictions 0|counters", "ZADD redlock:tokens -1 began",
}

// serverStates has the commands that lead from a voting node with a MaxTTL of 2 h to each state. $id stands for the
// identity of its data, $now for the time in ms, and $token for the token that the requests propose.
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
	"long lock":         "ZADD redlock:long $token 1:k" + writer,
	"resumed":           "SET redlock:queue:{k}:old " + writer + " EX 600",
}

// keyStates has the commands that lead to each state of the lock's key.
var keyStates = map[string]string{
	"free":         "",
	"own":          "SET $key " + writer + " EX 600",
	"own, longer":  "SET $key " + writer + " EX 36000",
	"own, forever": "SET $key " + writer,
	"another's":    "SET $key other EX 600",
	"a list":       "RPUSH $key x",
}

// fastPathBed runs scripts on a real server that it resets each time.
type fastPathBed struct {
	*testing.T
	client   redis.UniversalClient
	identity string
	began    time.Time
}

func newFastPathBed(t *testing.T) fastPathBed {
	redlocktest.RequireServer(t)
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	// A waiter counts only while its Locker is subscribed.
	subscription := client.Subscribe(t.Context(), keyspace.Channel("BBBBBBBBBBB"))
	t.Cleanup(func() { _ = subscription.Close() })
	_, err := subscription.Receive(t.Context())
	want(t, "error", err, nil)
	identity := client.(*redis.Client).InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
	return fastPathBed{T: t, client: client, identity: identity, began: time.Now()}
}

func (b fastPathBed) token() uint64 { return uint64(b.began.UnixMicro()) }

// setUp resets the server and runs the setup. It returns an empty pipeline.
func (b fastPathBed) setUp(key string, setup []string) redis.Pipeliner {
	ctx := b.Context()
	variables := strings.NewReplacer(
		"$id", b.identity, "$key", key, "$token", fmt.Sprint(b.token()), "$now", fmt.Sprint(b.began.UnixMilli()))
	reset := []string{
		"CONFIG SET min-replicas-to-write 0", "CONFIG RESETSTAT", "FLUSHDB",
		"SET held1 " + writer + " EX 600", "SET held2 " + writer + " EX 600",
	}
	pipe := b.client.Pipeline()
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
	want(b.T, "error of the setup", err, nil)
	return pipe
}

// effects runs the setup and then a command. It describes the result, the data afterwards and the messages.
func (b fastPathBed) effects(key string, setup []string, command []any) string {
	ctx := b.Context()
	pipe := b.setUp(key, setup)
	result := pipe.Do(ctx, command...)
	holder := pipe.Get(ctx, key)
	left := pipe.PTTL(ctx, key)
	keyCount := pipe.DBSize(ctx)
	counter := pipe.ZScore(ctx, keyspace.Counters, keyspace.CounterMember(key))
	stats := pipe.Info(ctx, "commandstats")
	_, _ = pipe.Exec(ctx) // Errors are among the effects.
	return fmt.Sprintf("result %s, holder %q for %v, %d keys, counter %s, message %t",
		b.describeResult(result), holder.Val(), left.Val().Round(10*time.Minute), keyCount.Val(),
		b.describeNumber(int64(counter.Val())), strings.Contains(stats.Val(), "publish"))
}

// describeResult leaves out what depends on the time or on the text of the script.
func (b fastPathBed) describeResult(result *redis.Cmd) string {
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
			list[i] = b.describeNumber(element)
		case []any:
			if _, beginsWithPTTL := element[0].(int64); beginsWithPTTL {
				list[i] = element[1:]
			}
		}
	}
	return fmt.Sprint(append(list, receipts...))
}

func (b fastPathBed) describeNumber(number int64) string {
	ahead := time.Duration(number-int64(b.token())) * time.Microsecond
	if ahead >= time.Minute && ahead < time.Hour {
		return "at the cap"
	}
	return fmt.Sprint(number)
}

// compare checks that a batch has the same effects as with another script, in every state and with several rules.
func (b fastPathBed) compare(key, otherSource string, batch ...*protocol.Request) {
	req := batch[0]
	source, _ := wire.ScriptOf(req.Op)
	want(b.T, "the scripts differ", source != otherSource, true)
	otherHash := b.client.ScriptLoad(b.Context(), otherSource).Val()
	for _, client := range []struct {
		rules    protocol.Rules
		eviction wire.EvictionState
	}{
		{protocol.Rules{N: 1, Guard: true, Fencing: true}, wire.NoEviction},
		{protocol.Rules{N: 1}, wire.NoEviction},
		{protocol.Rules{N: 1, Guard: true, Fencing: true, Lag: time.Hour}, wire.MayEvict},
	} {
		ownSource, _ := wire.ScriptWith(req.Op, &client.rules)
		want(b.T, "error", b.client.ScriptLoad(b.Context(), ownSource).Err(), nil)
		var encoder wire.Encoder
		encoder.Configure(client.rules, 2*time.Hour, client.eviction)
		command := encoder.Encode(batch, false, wire.NewReceipt())
		otherCommand := append([]any{"evalsha", otherHash}, command[2:]...)
		for serverState, serverSetup := range serverStates {
			for keyState, keySetup := range keyStates {
				setup := []string{keySetup, serverSetup}
				what := fmt.Sprintf("%v; server: %s; key: %s", command[2:], serverState, keyState)
				want(b.T, what, b.effects(key, setup, command), b.effects(key, setup, otherCommand))
			}
		}
		if req.Op == protocol.OpRelease || !slowtest.Enabled() {
			return // A release does not depend on the rules, and the short run tries only the default ones.
		}
	}
}

func sourceWithout(op protocol.Op, code string) string {
	source, _ := wire.ScriptOf(op)
	return strings.Replace(source, code, "", 1)
}

// A fast path may only save time. Each script must do the same without it.
func TestFastPaths(t *testing.T) {
	t.Parallel()
	b := newFastPathBed(t)
	acquire := func(key, value string, token uint64) *protocol.Request {
		return new(protocol.Acquire{Key: key, Value: value, TTL: time.Hour, ProposedToken: token, Standing: protocol.Newcomer}.Request())
	}
	general := sourceWithout(protocol.OpAcquire, acquireFastCall)
	b.compare("k", general, acquire("k", writer, b.token()))
	b.compare("k", general, acquire("free", writer, b.token()), acquire("k", writer, b.token()))
	b.compare("k", general, acquire("free", writer, b.token()), acquire("k", writer, 2*b.token()))
	b.compare("k", general, acquire("k", writer, b.token()), acquire("k", "rival", b.token()+1))
	b.compare("k", general, acquire("k", reader, b.token()))
	b.compare(permit, general, acquire(permit, writer, b.token()))

	release := func(key, restoreValue string) *protocol.Request {
		return new(protocol.Release{Key: key, Value: writer, RestoreValue: restoreValue}.Request())
	}
	general = sourceWithout(protocol.OpRelease, wire.ReleaseFastLua)
	b.compare("k", general, release("k", ""))
	b.compare("k", general, release("held1", ""), release("k", "old"))
	b.compare(permit, general, release("held1", ""), release(permit, ""))
	b.compare("k", general, release("held1", ""), release("held2", ""), release("k", ""))
	b.compare("k", general, release("k", ""), release("k", ""))
	b.compare("k", general, release("k", "old"))
	b.compare(permit, general, release(permit, ""))

	general = sourceWithout(protocol.OpExtend, "replies = prolong_writers(n, shared_argument_count, shared_ttl)")
	source, _ := wire.ScriptOf(protocol.OpExtend)
	asBeforeRedis7 := strings.ReplaceAll(source, "acl_check_cmd", "no_such_function")
	for _, ttlOfOthers := range []time.Duration{time.Hour, 12 * time.Minute} {
		many := extendMany(false, []string{"held1", "k", "held2"}, ttlOfOthers, time.Hour, ttlOfOthers)
		b.compare("k", general, many)
		b.compare("k", asBeforeRedis7, many)
	}
}

// A fast path that never applies would pass TestFastPaths.
func TestFastPathsServeTheUsualCase(t *testing.T) {
	t.Parallel()
	b := newFastPathBed(t)
	var encoder wire.Encoder
	encoder.Configure(protocol.Rules{N: 1, Guard: true, Fencing: true}, 2*time.Hour, wire.NoEviction)
	resultOfFastPath := func(req protocol.Request, fastPath, keyState string) string {
		command := encoder.Encode([]*protocol.Request{&req}, true, wire.NoReceipt)
		prelude, _, _ := strings.Cut(command[1].(string), fastPath)
		command[1] = prelude + fastPath + wire.ScriptEnd
		result, _, _ := strings.Cut(b.effects("k", []string{keyStates[keyState]}, command), ",")
		return result
	}
	acquire := protocol.Acquire{Key: "k", Value: writer, TTL: time.Hour, ProposedToken: b.token()}
	want(t, "acquire", resultOfFastPath(acquire.Request(), wire.AcquireFastLua, "free"), fmt.Sprintf("result [%d]", b.token()))
	release := protocol.Release{Key: "k", Value: writer}
	want(t, "release", resultOfFastPath(release.Request(), wire.ReleaseFastLua, "own"), "result [1]")
}
