package wire

// This file has the scripts of a handshake that are no operations, and have no receipts.

// VoidEpoch returns a command after which a node has no valid epoch, and so must go through a quarantine.
func VoidEpoch(epochKey string) []any { return []any{"eval", voidEpochLua(), 1, epochKey} }

// MissingCommandsProbe returns a command that checks whether scripts on a server can call the named Redis
// commands. Its result lists those that they cannot call.
func MissingCommandsProbe(names ...any) []any {
	return append([]any{"eval", missingCommandsLua(), 0}, names...)
}

// EmptyScript returns a command that runs a script which only counts its keys. It shows which keys a server accepts.
func EmptyScript(keys ...string) []any {
	command := []any{"eval", "return #KEYS", len(keys)}
	for _, key := range keys {
		command = append(command, key)
	}
	return command
}
