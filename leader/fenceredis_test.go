package leader_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/leader"
	"github.com/quorumlock/redlock/redlocktest"
)

// FenceRedis rejects a command whose token is lower than the highest it has seen, and otherwise returns the command's
// reply. This test uses a real server; ExampleFenceRedis covers embedded nodes.
func TestFenceRedis(t *testing.T) {
	redlocktest.RequireServer(t)
	client := redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()
	runFenced := func(token uint64, command ...any) *redis.Cmd {
		return leader.FenceRedis(t.Context(), client, "term", token, command...)
	}
	const large = 1<<53 + 1 // As a Lua number, this would be equal to large-1.
	const maxToken = 1<<63 - 1
	for _, step := range []struct {
		token uint64
		want  error
	}{
		{9, nil}, {9, nil}, {10, nil}, {9, leader.ErrDeposed},
		{large, nil}, {large - 1, leader.ErrDeposed}, {10, leader.ErrDeposed},
		{maxToken, nil}, {maxToken - 1, leader.ErrDeposed},
	} {
		require.ErrorIs(t, runFenced(step.token, "INCR", "n").Err(), step.want)
	}
	for wantText, cmd := range map[string]*redis.Cmd{
		"the token is 0":   runFenced(0, "INCR", "n"),
		"WRONGTYPE":        runFenced(maxToken, "HGET", "n", "x"),
		"fewer than 8,000": runFenced(maxToken, append([]any{"RPUSH", "list"}, make([]any, 8100)...)...),
	} {
		require.ErrorContains(t, cmd.Err(), wantText)
	}
	require.Equal(t, "counter after 5 accepted INCRs and INCRBY 10", runFenced(maxToken, "INCRBY", "n", 10).Val(), any(int64(15)))
	require.ErrorIs(t, runFenced(maxToken, "GET", "none").Err(), redis.Nil)
	require.NoError(t, runFenced(maxToken, "SET", "s", []byte("v"), "PX", 60_000).Err())
}

// fenceFixture compares commands sent through FenceRedis with commands sent directly to a real server.
type fenceFixture struct {
	*testing.T
	client redis.UniversalClient
}

func newFenceFixture(t *testing.T) fenceFixture {
	redlocktest.RequireServer(t)
	return fenceFixture{t, redlocktest.New(t, 1, redlocktest.Processes()).Node(0).Client()}
}

// requireSameAsDirect runs a command through FenceRedis on the key "fenced", and directly on the key "direct". Both
// must produce the same reply, including its Go type, and the same stored value.
func (t fenceFixture) requireSameAsDirect(name any, args ...any) {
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

// Counter commands behave the same through FenceRedis as when sent directly, even beyond 2^53, where Lua numbers lose
// precision.
func TestFenceRedisReturnsCountersExactly(tt *testing.T) {
	t := newFenceFixture(tt)
	for _, start := range []int64{0, 1<<53 - 1, -(1<<53 - 1), 1<<60 + 1, math.MaxInt64 - 1, math.MinInt64 + 3} {
		t.requireSameAsDirect("SET", start)
		t.requireSameAsDirect("INCR")
		t.requireSameAsDirect([]byte("incr"))
		t.requireSameAsDirect("DECR")
		t.requireSameAsDirect("DecrBy", 4)
		t.requireSameAsDirect("INCRBY", -1)
		t.requireSameAsDirect("GET") // Text that looks like a number stays text.
		t.requireSameAsDirect("DEL")
		t.requireSameAsDirect("HINCRBY", "field", start)
		t.requireSameAsDirect("HINCRBY", "field", 2)
		t.requireSameAsDirect("HMGET", "field", "none")
		t.requireSameAsDirect("INCR") // The key has the wrong type.
	}
}

// BITFIELD behaves the same through FenceRedis as when sent directly, even for fields too wide for a Lua number.
func TestFenceRedisReturnsBitFieldsExactly(tt *testing.T) {
	t := newFenceFixture(tt)
	t.requireSameAsDirect("BITFIELD")
	t.requireSameAsDirect("BITFIELD", "SET", "i64", 0, int64(math.MinInt64), "SET", "i64", 0, int64(math.MaxInt64), "GET", "i64", 0)
	t.requireSameAsDirect("BITFIELD_RO", "GET", "u63", 1, "GET", "u8", 0)

	// The fields overlap, so an operation may overwrite the value that an earlier one returned.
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
		t.requireSameAsDirect("BITFIELD", args...)
	}

	// A malformed operation also prevents the preceding operation from writing.
	for _, malformed := range [][]any{
		{"GET", "u64", 0}, {"GET", "i64", -1}, {"GET", "i64"}, {"INCRBY", "i64", 0}, {"SET", "i64", 0, "x"}, {"OVERFLOW"}, {"PUT", "i64", 0},
	} {
		t.requireSameAsDirect("BITFIELD", append([]any{"INCRBY", "i64", 0, 1}, malformed...)...)
	}

	// This command has so many arguments that the script cannot add operations to read each field in two halves.
	var many []any
	for range 1900 {
		many = append(many, "INCRBY", "i64", "#9", 1)
	}
	t.requireSameAsDirect("BITFIELD", many...)
}

// If the script cannot recover the exact value of a large integer, FenceRedis returns ErrInexactReply, even if the
// integer is nested in the reply.
func TestFenceRedisReturnsNoRoundedInteger(tt *testing.T) {
	t := newFenceFixture(tt)
	ctx := t.Context()
	const large = int64(1<<53 + 1)
	t.requireSameAsDirect("XADD", "1-1", "field", "value") // This creates the key "fenced".
	t.requireSameAsDirect("PEXPIREAT", large)
	require.ErrorIs(tt, leader.FenceRedis(ctx, t.client, "term", 5, "PEXPIRETIME", "fenced").Err(), leader.ErrInexactReply)
	require.NoError(tt, t.client.Do(ctx, "XSETID", "fenced", "1-1", "ENTRIESADDED", large).Err())
	require.ErrorIs(tt, leader.FenceRedis(ctx, t.client, "term", 5, "XINFO", "STREAM", "fenced").Err(), leader.ErrInexactReply)
}
