package wire

import "strings"

// KeysProbe returns a script whose result is its two keys, as they have reached the server.
func KeysProbe(first, second string) []any {
	return []any{"eval", "return KEYS", 2, first, second}
}

// ParseKeysProbe reads the result of a [KeysProbe].
func ParseKeysProbe(result any) (first, second string, ok bool) {
	ok = unpackList(result, &first, &second)
	return first, second, ok
}

// TrimKeys takes a prefix off the keys of a command, for a hook that will put it back.
func TrimKeys(command []any, prefix string) {
	var keys []any
	switch command[0] {
	case "eval", "evalsha":
		keyCount := command[headerWordCount-1].(int)
		keys = command[headerWordCount : headerWordCount+keyCount]
	case "pttl":
		keys = command[1:]
	}
	for i, key := range keys {
		keys[i] = strings.TrimPrefix(key.(string), prefix)
	}
}
