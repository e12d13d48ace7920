package leader_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlocktest"
)

// FenceRedis refuses a command with an older token than the fence has seen, and else returns its reply.
// The example shows it on an embedded node.
func TestFenceRedis(t *testing.T) {
	redlocktest.RequireServer(t)
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	do := func(token uint64, command ...any) *redis.Cmd {
		return leader.FenceRedis(t.Context(), client, "term", token, command...)
	}
	const large, last = 1<<53 + 1, 1<<63 - 1 // Lua would read the first and its neighbours as the same number
	for _, step := range []struct {
		token uint64
		want  error
	}{
		{9, nil}, {9, nil}, {10, nil}, {9, leader.ErrDeposed},
		{large, nil}, {large - 1, leader.ErrDeposed}, {10, leader.ErrDeposed}, {last, nil}, {last - 1, leader.ErrDeposed},
	} {
		is(t, do(step.token, "INCR", "n").Err(), step.want)
	}
	for says, cmd := range map[string]*redis.Cmd{
		"the token is 0":   do(0, "INCR", "n"),
		"WRONGTYPE":        do(last, "HGET", "n", "x"),
		"fewer than 8,000": do(last, append([]any{"RPUSH", "list"}, make([]any, 8100)...)...),
	} {
		same(t, fmt.Sprintf("%q says %s", cmd.Err(), says), strings.Contains(fmt.Sprint(cmd.Err()), says), true)
	}
	same(t, "10 more than were let through", do(last, "INCRBY", "n", 10).Val(), any(int64(15)))
	is(t, do(last, "GET", "none").Err(), redis.Nil)
	is(t, do(last, "SET", "s", []byte("v"), "PX", 60_000).Err(), nil)
}

// twins sends each command through FenceRedis to one key, and directly to another.
type twins struct {
	*testing.T
	client redis.UniversalClient
}

func newTwins(t *testing.T) twins {
	redlocktest.RequireServer(t)
	return twins{t, redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()}
}

// compare fails unless the replies are equal, with their Go types, and the keys are too.
func (t twins) compare(name any, args ...any) {
	t.Helper()
	ctx := t.Context()
	got, gotErr := leader.FenceRedis(ctx, t.client, "term", 5, append([]any{name, "fenced"}, args...)...).Result()
	want, wantErr := t.client.Do(ctx, append([]any{name, "direct"}, args...)...).Result()
	if !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
		t.Fatalf("%s %v: got %#v (%v), want %#v (%v)", name, args, got, gotErr, want, wantErr)
	}
	if t.client.Dump(ctx, "fenced").Val() != t.client.Dump(ctx, "direct").Val() {
		t.Fatalf("%s %v: the keys differ", name, args)
	}
}

func TestFenceRedisReturnsCountersExactly(tt *testing.T) {
	t := newTwins(tt)
	for _, start := range []int64{0, 1<<53 - 1, -(1<<53 - 1), 1<<60 + 1, math.MaxInt64 - 1, math.MinInt64 + 3} {
		t.compare("SET", start)
		t.compare("INCR")
		t.compare([]byte("incr"))
		t.compare("DECR")
		t.compare("DecrBy", 4)
		t.compare("INCRBY", -1)
		t.compare("GET") // Text that looks like a number stays text.
		t.compare("DEL")
		t.compare("HINCRBY", "field", start)
		t.compare("HINCRBY", "field", 2)
		t.compare("HMGET", "field", "none")
		t.compare("INCR") // The key has the wrong type.
	}
}

func TestFenceRedisReturnsBitFieldsExactly(tt *testing.T) {
	t := newTwins(tt)
	t.compare("BITFIELD")
	t.compare("BITFIELD", "SET", "i64", 0, int64(math.MinInt64), "SET", "i64", 0, int64(math.MaxInt64), "GET", "i64", 0)
	t.compare("BITFIELD_RO", "GET", "u63", 1, "GET", "u8", 0)

	// The operations overlap, so each overwrites what the one before has replied with.
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...any) any { return words[random.IntN(len(words))] }
	for range 200 {
		var args []any
		for range 5 {
			operation := pick("GET", "SET", "INCRBY", "incrby")
			args = append(args, "OVERFLOW", pick("WRAP", "SAT", "FAIL"))
			args = append(args, operation, pick("i64", "u63", "i55", "i54", "u54", "u53", "i8"), pick(0, 3, 70, "#1"))
			if operation != "GET" {
				args = append(args, int64(random.Uint64())>>random.IntN(16))
			}
		}
		t.compare("BITFIELD", args...)
	}

	// A malformed operation keeps the one before it from writing.
	for _, malformed := range [][]any{
		{"GET", "u64", 0}, {"GET", "i64", -1}, {"GET", "i64"}, {"INCRBY", "i64", 0}, {"SET", "i64", 0, "x"}, {"OVERFLOW"}, {"PUT", "i64", 0},
	} {
		t.compare("BITFIELD", append([]any{"INCRBY", "i64", 0, 1}, malformed...)...)
	}

	// This command leaves no room for reading its fields in halves.
	var many []any
	for range 1900 {
		many = append(many, "INCRBY", "i64", "#9", 1)
	}
	t.compare("BITFIELD", many...)
}

// An integer that cannot be read again is an error, at any depth of the reply.
func TestFenceRedisReturnsNoRoundedInteger(tt *testing.T) {
	t := newTwins(tt)
	ctx := t.Context()
	const large = int64(1<<53 + 1)
	t.compare("XADD", "1-1", "field", "value")
	t.compare("PEXPIREAT", large)
	is(tt, leader.FenceRedis(ctx, t.client, "term", 5, "PEXPIRETIME", "fenced").Err(), leader.ErrInexactReply)
	is(tt, t.client.Do(ctx, "XSETID", "fenced", "1-1", "ENTRIESADDED", large).Err(), nil)
	is(tt, leader.FenceRedis(ctx, t.client, "term", 5, "XINFO", "STREAM", "fenced").Err(), leader.ErrInexactReply)
}
