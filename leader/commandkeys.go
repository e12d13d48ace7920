package leader

// This file finds the keys of a Redis command. COMMAND GETKEYS would do the same, but costs a round trip and requires
// an ACL permission that FenceRedis does not otherwise need.

import (
	"encoding"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// commandKeys returns the keys of a command that a script can execute. Unless the command is listed here, its first
// argument is its only key. The result for a malformed command does not matter, because the server rejects the command.
func commandKeys(command []any) []string {
	if len(command) < 2 {
		return nil
	}
	name, args := strings.ToUpper(argumentText(command[0])), command[1:]
	var keys []string
	for _, key := range keyArguments(name, args) {
		keys = append(keys, argumentText(key))
	}
	return keys
}

// keyArguments selects the keys among the arguments of a command. args is not empty.
func keyArguments(name string, args []any) []any {
	switch name {
	case "CLUSTER", "COMMAND", "ECHO", "FLUSHALL", "FLUSHDB", "INFO", "KEYS", "LOLWUT", "PING", "PUBLISH", "PUBSUB",
		"SCAN", "SELECT", "SLOWLOG", "SPUBLISH", "SWAPDB", "TRIMSLOTS", "WAIT", "WAITAOF":
		return nil
	case "DEL", "EXISTS", "MGET", "PFCOUNT", "PFMERGE", "SDIFF", "SDIFFSTORE", "SINTER", "SINTERSTORE", "SUNION",
		"SUNIONSTORE", "TOUCH", "UNLINK":
		return args
	case "BLMOVE", "BRPOPLPUSH", "COPY", "GEOSEARCHSTORE", "LCS", "LMOVE", "RENAME", "RENAMENX", "RPOPLPUSH", "SMOVE",
		"ZRANGESTORE":
		return firstN(args, 2)
	case "BLPOP", "BRPOP", "BZPOPMAX", "BZPOPMIN":
		return args[:len(args)-1]
	case "BITOP":
		return args[1:]
	case "MEMORY", "OBJECT", "XGROUP", "XINFO":
		return firstN(args[1:], 1)
	case "MSET", "MSETNX":
		return everyNth(args, 2)
	case "JSON.MSET", "TS.MADD":
		return everyNth(args, 3)
	case "MSETEX":
		return firstN(everyNth(args[1:], 2), argumentCount(args[0]))
	case "LMPOP", "SINTERCARD", "ZDIFF", "ZINTER", "ZINTERCARD", "ZMPOP", "ZUNION":
		return countedKeys(args)
	case "BLMPOP", "BZMPOP":
		return countedKeys(args[1:])
	case "ZDIFFSTORE", "ZINTERSTORE", "ZUNIONSTORE":
		return slices.Concat(args[:1], countedKeys(args[1:]))
	case "SORT":
		return slices.Concat(args[:1], firstN(afterKeyword(args, 1, "STORE"), 1))
	case "GEORADIUS":
		return slices.Concat(args[:1], firstN(afterKeyword(args, 5, "STORE", "STOREDIST"), 1))
	case "GEORADIUSBYMEMBER":
		return slices.Concat(args[:1], firstN(afterKeyword(args, 4, "STORE", "STOREDIST"), 1))
	case "XREAD":
		return firstHalf(afterKeyword(args, 0, "STREAMS"))
	case "XREADGROUP":
		return firstHalf(afterKeyword(args, 3, "STREAMS"))
	case "MIGRATE":
		if len(args) > 2 && argumentText(args[2]) != "" {
			return args[2:3]
		}
		return afterKeyword(args, 5, "KEYS")
	}
	return args[:1]
}

func firstN(args []any, n int) []any { return args[:min(n, len(args))] }

func firstHalf(args []any) []any { return args[:len(args)/2] }

// everyNth returns the first argument of each group of n.
func everyNth(args []any, n int) []any {
	var selected []any
	for group := range slices.Chunk(args, n) {
		selected = append(selected, group[0])
	}
	return selected
}

// countedKeys returns the keys of a list that begins with their number.
func countedKeys(args []any) []any {
	if len(args) == 0 {
		return nil
	}
	return firstN(args[1:], argumentCount(args[0]))
}

// afterKeyword returns the arguments that follow the first of the keywords. The search begins at index start, because
// the arguments before it are the application's data and may look like a keyword.
func afterKeyword(args []any, start int, keywords ...string) []any {
	for i := start; i < len(args); i++ {
		if slices.Contains(keywords, strings.ToUpper(argumentText(args[i]))) {
			return args[i+1:]
		}
	}
	return nil
}

// argumentCount parses a number of keys, and returns 0 if it is invalid.
func argumentCount(argument any) int {
	count, err := strconv.Atoi(argumentText(argument))
	if err != nil {
		return 0
	}
	return max(count, 0)
}

// argumentText returns the text that go-redis sends for an argument, for the types that can serve as keys.
func argumentText(argument any) string {
	switch argument := argument.(type) {
	case nil:
		return ""
	case []byte:
		return string(argument)
	case *string:
		if argument == nil {
			return ""
		}
		return *argument
	case encoding.BinaryMarshaler:
		data, _ := argument.MarshalBinary() // go-redis returns the error when it writes the command.
		return string(data)
	}
	return fmt.Sprint(argument)
}
