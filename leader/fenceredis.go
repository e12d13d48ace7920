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

// ErrInexactReply is returned by [FenceRedis] if the command was executed, but its reply
// has an integer that a script cannot pass on exactly.
var ErrInexactReply = errors.New("leader: the command was executed, but its reply has an integer of 2^53 or more," +
	" which a script would round: read the value without FenceRedis")

//go:embed fence.lua
var fenceScriptSource string

// fenceScript compares the token and executes the command of FenceRedis in one atomic step.
var fenceScript = redis.NewScript(fenceScriptSource)

// FenceRedis executes a command, unless a later leader has executed one with the same
// key. The key stores the largest token. Comparison and command are one step. In a
// Cluster, key and the keys of the command need a common hash tag.
//
//	err := leader.FenceRedis(ctx, client, "indexer:term", term.Token(), "SET", "indexer:at", 42).Err()
//
// If a later leader has used the key, the command is not executed, and the error is
// [ErrDeposed]. The command must have fewer than 8,000 words, the limit of a script.
//
// The result is the reply of the command, and no integer in it is rounded. INCR, INCRBY,
// DECR, DECRBY, HINCRBY, BITFIELD and BITFIELD_RO return any int64. If another command
// replies with an integer of 2^53 or more in magnitude, as PEXPIRETIME or the command of a
// module may, the error is [ErrInexactReply]. A BITFIELD command with such a reply also
// fails with that error if it has more than about 700 operations.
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
