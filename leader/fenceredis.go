package leader

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// ErrInexactReply is returned by [FenceRedis] if the command was executed but its reply contains an integer that a Lua
// script cannot return without losing precision.
var ErrInexactReply = errors.New("leader: the command was executed, but its reply has an integer of 2^53 or more," +
	" which a script would round: read the value without FenceRedis")

//go:embed fence.lua
var fenceScriptSource string

// fenceScript compares the token and executes the command of FenceRedis in one atomic step.
var fenceScript = redis.NewScript(fenceScriptSource)

// FenceRedis atomically checks a fencing token and executes a Redis command. The highest token seen so far is stored in
// key. If a newer leader has already used the same key, the command is not executed and the error is [ErrDeposed].
//
//	err := leader.FenceRedis(ctx, client, "indexer:term", term.Token(), "SET", "indexer:at", 42).Err()
//
// In Redis Cluster, key must share a hash tag with the command's keys. Because of a Lua script limit, the command must
// have fewer than 8,000 arguments, including its name.
//
// The result is the command's reply, in which integers are never rounded. INCR, INCRBY, DECR, DECRBY, HINCRBY, BITFIELD
// and BITFIELD_RO support the full int64 range. If any other command, such as PEXPIRETIME or a module command, returns
// an integer with a magnitude of 2^53 or more, the error is [ErrInexactReply]. The same limit applies to a BITFIELD
// command with more than about 700 operations.
func FenceRedis(ctx context.Context, client redis.Scripter, key string, token uint64, command ...any) *redis.Cmd {
	if token == 0 {
		refused := redis.NewCmd(ctx)
		refused.SetErr(errZeroToken)
		return refused
	}
	// The token is sent as text, since the client may format a number in a way that the
	// script does not read.
	args := append([]any{strconv.FormatUint(token, 10)}, command...)
	result := fenceScript.Run(ctx, client, []string{key}, args...)
	err := result.Err()
	switch {
	case err == nil:
		if repliesWithIntegers(command) {
			result.SetVal(parseIntegers(result.Val()))
		}
	case redis.HasErrorPrefix(err, "DEPOSED"):
		result.SetErr(ErrDeposed)
	case redis.HasErrorPrefix(err, "INEXACT"):
		result.SetErr(ErrInexactReply)
	case strings.Contains(err.Error(), "too many results to unpack"):
		result.SetErr(fmt.Errorf("leader: the command was not executed because it has too many arguments (%d, including its name):"+
			" a script requires fewer than 8,000", len(command)))
	}
	return result
}

// commandsWithIntegersAsText lists the commands whose large integers fence.lua returns as text. These commands never
// reply with other text, so any text in their replies can be parsed as an integer.
var commandsWithIntegersAsText = []string{"INCR", "INCRBY", "DECR", "DECRBY", "HINCRBY", "BITFIELD", "BITFIELD_RO"}

// repliesWithIntegers reports whether command is one of the commandsWithIntegersAsText.
func repliesWithIntegers(command []any) bool {
	if len(command) == 0 {
		return false
	}
	name := fmt.Sprintf("%s", command[0]) // The name may be a string or a []byte.
	return slices.Contains(commandsWithIntegersAsText, strings.ToUpper(name))
}

// parseIntegers replaces each decimal text in a reply with its int64.
func parseIntegers(reply any) any {
	switch reply := reply.(type) {
	case string:
		number, err := strconv.ParseInt(reply, 10, 64)
		if err == nil {
			return number
		}
	case []any:
		for i, element := range reply {
			reply[i] = parseIntegers(element)
		}
	}
	return reply
}
