package wire

import "strings"

// KeysProbe returns a script whose result is its two keys, as they have reached the server. A mark before the first
// protects it from a hook that takes its prefix off results, so that the two differ with such a hook.
func KeysProbe(first, second string) (bySource, byHash []any) {
	probe := hashScript("return {'=' .. KEYS[1], KEYS[2]}")
	return []any{"eval", probe.source, 2, first, second}, []any{"evalsha", probe.hash, 2, first, second}
}

// ParseKeysProbe reads the result of a [KeysProbe].
func ParseKeysProbe(result any) (first, second string, ok bool) {
	ok = unpackList(result, &first, &second)
	return strings.TrimPrefix(first, "="), second, ok
}

// KeysOf returns the words of a command of the library that are keys. They share its memory.
func KeysOf(command []any) []any {
	switch command[0] {
	case "eval", "evalsha":
		keyCount, _ := command[headerWordCount-1].(int)
		return command[headerWordCount : headerWordCount+keyCount]
	case "pttl", "zadd":
		return command[1:2]
	}
	return nil
}

// TrimKeys takes a prefix off the keys of a command, for a hook that will put it back.
func TrimKeys(command []any, prefix string) {
	keys := KeysOf(command)
	for i, key := range keys {
		keys[i] = strings.TrimPrefix(key.(string), prefix)
	}
}
