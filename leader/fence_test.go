package leader_test

import (
	"fmt"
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
		{large, nil}, {large - 1, leader.ErrDeposed}, {10, leader.ErrDeposed}, {last, nil},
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
