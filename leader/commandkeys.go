package leader

// This file finds the keys of a Redis command. COMMAND GETKEYS would do the same, but costs a round trip and requires
// an ACL permission that FenceRedis does not otherwise need.

import (
	"encoding"
	"fmt"
	"reflect"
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
		return slices.Concat(args[:1], destinationKeys(args, 1))
	case "GEORADIUS":
		return slices.Concat(args[:1], destinationKeys(args, 5))
	case "GEORADIUSBYMEMBER":
		return slices.Concat(args[:1], destinationKeys(args, 4))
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

// afterKeyword returns the arguments that follow a keyword. The search begins at index start, because the arguments
// before it are the application's data and may look like the keyword.
func afterKeyword(args []any, start int, keyword string) []any {
	for i := start; i < len(args); i++ {
		if strings.EqualFold(argumentText(args[i]), keyword) {
			return args[i+1:]
		}
	}
	return nil
}

// destinationKeys returns the key in which SORT or GEORADIUS stores its result, if any. The options begin at index
// start, and the last destination replaces earlier ones.
func destinationKeys(args []any, start int) []any {
	var destination []any
	for i := start; i+1 < len(args); i++ {
		switch strings.ToUpper(argumentText(args[i])) {
		case "STORE", "STOREDIST":
			i++
			destination = args[i : i+1]
		case "BY", "GET":
			i++ // The pattern may look like a keyword.
		}
	}
	return destination
}

// argumentCount parses a number of keys, and returns 0 if it is invalid.
func argumentCount(argument any) int {
	count, err := strconv.Atoi(argumentText(argument))
	if err != nil {
		return 0
	}
	return max(count, 0)
}

// argumentText returns the text that go-redis sends for a string, a byte slice, an integer, a BinaryMarshaler or a
// pointer to one of these. The text of other values, such as times, may differ, but they are not used as keys.
func argumentText(argument any) string {
	value := reflect.Indirect(reflect.ValueOf(argument))
	if !value.IsValid() {
		return ""
	}
	if marshaler, isMarshaler := argument.(encoding.BinaryMarshaler); isMarshaler {
		data, _ := marshaler.MarshalBinary() // go-redis returns the error when it writes the command.
		return string(data)
	}
	if value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8 {
		return string(value.Bytes())
	}
	return fmt.Sprint(value)
}
