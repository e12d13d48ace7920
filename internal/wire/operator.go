package wire

// This file has the commands that only the tools for operators send. No Locker needs them, so they are no operations.

import (
	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

var (
	askVoteScript = newScript(loadLuaFiles("readonly"), voteLua, loadLuaFiles("askvote"))
	recountScript = newScript(voteLua, loadLuaFiles("recount"))
)

// AskVote returns a command that asks whether a node votes for a client with these rules. It changes nothing but a
// witness. [ParseAbstention] accepts its result unless the node votes.
func AskVote(rules *protocol.Rules, eviction EvictionState) []any {
	return commandOnEpoch(askVoteScript, rules, protocol.LayoutOf(rules).Code(), string(eviction))
}

// RecountReplicas returns a command after which a master behind Sentinel expects only the replicas that it has now.
func RecountReplicas(rules *protocol.Rules) []any { return commandOnEpoch(recountScript, rules) }

// ParseRecount reads the result of [RecountReplicas]: how many replicas the master has expected, and how many it
// expects now.
func ParseRecount(result any) (before, after int64, ok bool) {
	ok = unpackList(result, &before, &after)
	return before, after, ok
}

// commandOnEpoch returns the command that runs a script whose only key is the epoch.
func commandOnEpoch(script scriptVariants, rules *protocol.Rules, arguments ...any) []any {
	space := protocol.NodeSpaceOf(rules)
	variant := variantFor(rules)
	command := []any{"eval", script[variant]().source, 1, space.Qualify(keyspace.Epoch)}
	command = append(command, arguments...)
	if variant.takesNamespace() {
		command = append(command, space.Prefix())
	}
	return command
}
