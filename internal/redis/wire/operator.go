package wire

// This file has the commands that only the tools for operators send. No Locker needs them, so they are no operations.

import (
	"time"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

var (
	askVoteScript    = newScript(include("read-only"), voteLua, include("report-vote"))
	askWitnessScript = newScript(include("read-only", "read-only-witness"), voteLua, include("report-vote"))
	recountScript    = newScript(voteLua, include("recount-replicas"))
)

// AskVote returns a command that asks whether a node votes for a client with these rules. It changes nothing.
func AskVote(rules *protocol.Rules, eviction EvictionState) []any {
	script := askVoteScriptFor(variantFor(rules))
	return commandOnEpoch(script, rules, protocol.LayoutOf(rules).Code(), string(eviction))
}

func askVoteScriptFor(v variant) scriptVariants {
	if v == witnessVariant || v == slotWitnessVariant {
		return askWitnessScript
	}
	return askVoteScript
}

// VoteReport is the result of [AskVote].
type VoteReport struct {
	// Abstention says why the node does not vote, or is nil. A master behind Sentinel that only lacks a fresh
	// acknowledgement counts as having it, because the handshake of a client waits for one.
	Abstention error
	// QuarantineLeft is what remains of a quarantine, if that is the Abstention.
	QuarantineLeft time.Duration
	// Replicas are all 0 under the witness guard, whose scripts cannot see any.
	Replicas ReplicaCounts
	// RecordedLag is the longest failover lag that clients have recorded on the node, or 0.
	RecordedLag time.Duration
}

// ReplicaCounts are the numbers by which replicas.lua judges a master.
type ReplicaCounts struct {
	// Expected is how many replicas the master should have. It is 0 until a client has used it through Sentinel.
	Expected int64
	// Attached counts the replicas that are not silent, and Online those of them that have their copy.
	Attached, Online int64
}

// ParseVoteReport reads the result of [AskVote].
func ParseVoteReport(result any, rules *protocol.Rules) (report VoteReport, ok bool) {
	const numberCount = 4
	list, _ := result.([]any)
	if len(list) < numberCount {
		return VoteReport{}, false
	}
	var lagMillis int64
	replicas := &report.Replicas
	if !unpackList(list[:numberCount], &replicas.Expected, &replicas.Attached, &replicas.Online, &lagMillis) {
		return VoteReport{}, false
	}
	report.RecordedLag = time.Duration(lagMillis) * time.Millisecond
	if len(list) == numberCount {
		return report, true
	}
	reply, ok := ParseAbstention(list[numberCount], rules)
	report.Abstention = reply.Err
	report.QuarantineLeft = reply.Left
	return report, ok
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
	return append(command, NoReceipt.word())
}
