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
var ErrInexactReply = errors.New("leader: the command was executed, but its reply has an integer of 2^53 or more, which a script would round: read the value without FenceRedis")

//go:embed fence.lua
var fenceLua string

var fence = redis.NewScript(fenceLua)

// FenceRedis executes a command, unless a later leader has executed one with the same
// key. The key stores the largest token. Comparison and command are one step. In a
// Cluster, key and the keys of the command need a common hash tag.
//
//	err := leader.FenceRedis(ctx, client, "indexer:term", term.Token(), "SET", "indexer:at", 42).Err()
//
// ErrDeposed: a later leader has used the key, and the command was not executed. The
// command must have fewer than 8,000 words, which is the limit of a script.
//
// The result is the reply of the command, and no integer in it is rounded. INCR, INCRBY,
// DECR, DECRBY, HINCRBY, BITFIELD and BITFIELD_RO return any int64. If another command
// replies with an integer of 2^53 or more in magnitude, as PEXPIRETIME or the command of a
// module may, the error is [ErrInexactReply]. So it is for a BITFIELD with such a reply and
// more than about 700 operations.
func FenceRedis(ctx context.Context, client redis.Scripter, key string, token uint64, command ...any) *redis.Cmd {
	if token == 0 {
		refused := redis.NewCmd(ctx)
		refused.SetErr(errNoToken)
		return refused
	}
	// The token is sent as text, since the client may format a number in a way that the
	// script does not read.
	args := append([]any{strconv.FormatUint(token, 10)}, command...)
	done := fence.Run(ctx, client, []string{key}, args...)
	switch err := done.Err(); {
	case err == nil:
		if repliesWithIntegers(command) {
			done.SetVal(parseIntegers(done.Val()))
		}
	case redis.HasErrorPrefix(err, "DEPOSED"):
		done.SetErr(ErrDeposed)
	case redis.HasErrorPrefix(err, "INEXACT"):
		done.SetErr(ErrInexactReply)
	case strings.Contains(err.Error(), "too many results to unpack"):
		done.SetErr(fmt.Errorf("leader: the command has %d words, and was not executed: a script can pass on fewer than 8,000", len(command)))
	}
	return done
}

// integerCommands are the commands whose large integers fence.lua returns as text. None of
// them replies with any other text.
var integerCommands = []string{"INCR", "INCRBY", "DECR", "DECRBY", "HINCRBY", "BITFIELD", "BITFIELD_RO"}

func repliesWithIntegers(command []any) bool {
	if len(command) == 0 {
		return false
	}
	name := fmt.Sprintf("%s", command[0]) // It may be a string or a []byte.
	return slices.Contains(integerCommands, strings.ToUpper(name))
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
