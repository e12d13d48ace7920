package wire

import (
	"crypto/sha1" // Redis identifies scripts by their SHA-1 hash.
	"embed"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

//go:embed lua/*.lua lua/lib/*.lua lua/fast/*.lua
var sources embed.FS

// These directories hold the Lua files. No two files share a name, so code and comments name a file without its directory.
const (
	scriptFolder   = "lua"
	libraryFolder  = "lua/lib"
	fastPathFolder = "lua/fast"
)

// variant selects one of the forms in which a script is sent. The forms differ only in their prelude, which
// defines the local variables namespace, in_cluster and behind_sentinel, and the function read_info. On a hash slot,
// namespace ends with the slot's tag.
//
// The namespace is an argument rather than a part of the source, because a server caches each distinct source
// permanently. Most clients have no namespace, and their variant saves the server that argument.
type variant uint8

const (
	// defaultVariant is for the default namespace.
	defaultVariant variant = iota
	// namespaceVariant takes the namespace as a further argument, before the receipt.
	namespaceVariant
	// witnessVariant is like namespaceVariant, and uses witness.lua instead of INFO.
	witnessVariant
	// slotVariant is for a node that is a hash slot. It takes the namespace followed by the node's hash tag.
	slotVariant
	// slotWitnessVariant is like slotVariant, and uses witness.lua instead of INFO.
	slotWitnessVariant
	// sentinelVariant is like namespaceVariant, for a master that needs its replicas to vote; see replicas.lua.
	sentinelVariant
	// unguardedVariant is like defaultVariant, for a client without the restart guard. Only such a client
	// uses a cluster other than by voters, so the prelude includes crossslot.lua.
	unguardedVariant
	// unguardedNamespaceVariant is like unguardedVariant, and takes the namespace.
	unguardedNamespaceVariant

	variantCount
)

// variantFor returns the variant that a client with these rules sends.
func variantFor(rules *protocol.Rules) variant {
	hasNamespace := rules.Namespace != "" || protocol.NodeSpaceOf(rules).RenamesKeys()
	switch {
	case rules.HashTag != "" && rules.Witness:
		return slotWitnessVariant
	case rules.HashTag != "":
		return slotVariant
	case rules.Witness:
		return witnessVariant
	case rules.Sentinel:
		return sentinelVariant
	case !rules.Guard && hasNamespace:
		return unguardedNamespaceVariant
	case !rules.Guard:
		return unguardedVariant
	case hasNamespace:
		return namespaceVariant
	}
	return defaultVariant
}

// takesNamespace reports whether the namespace follows the other arguments of a script.
func (v variant) takesNamespace() bool { return v != defaultVariant && v != unguardedVariant }

// mayCrossHashSlots reports whether a script may run on a cluster with keys in several hash slots; see crossslot.lua.
// A client that asks for the witness gets its variant also without the guard.
func (v variant) mayCrossHashSlots() bool {
	return v == unguardedVariant || v == unguardedNamespaceVariant || v == witnessVariant
}

// returnIfOnlyLoadedLua ends the script of a load command; see [Encoder.EncodeLoad].
const returnIfOnlyLoadedLua = "if #KEYS == 0 then\nreturn 0\nend\n"

// source returns the whole script with this body.
func (v variant) source(body string) string {
	code := returnIfOnlyLoadedLua + "local function run()\n" + v.prelude(body) + body + "end\n" + loadLuaFiles("receipt")
	if v.takesNamespace() {
		return code
	}
	return withoutNamespace(code)
}

// withoutNamespace takes the empty namespace out of the keys in code, because Lua would copy each key to put it there.
func withoutNamespace(code string) string { return strings.ReplaceAll(code, "namespace .. ", "") }

// prelude returns the code that comes before the body of a script.
func (v variant) prelude(body string) string {
	code := "local namespace = ''\n"
	if v.takesNamespace() {
		code = "local namespace = table.remove(ARGV)\n"
	}
	if v.mayCrossHashSlots() && (strings.Contains(body, "'EXISTS'") || strings.Contains(body, "'DEL'")) {
		code += loadLuaFiles("crossslot")
	}
	if strings.Contains(body, "in_cluster") {
		code += fmt.Sprintf("local in_cluster = %t\n", v == slotVariant || v == slotWitnessVariant)
	}
	if strings.Contains(body, "behind_sentinel") {
		code += fmt.Sprintf("local behind_sentinel = %t\n", v == sentinelVariant)
	}
	switch {
	case !strings.Contains(body, "read_info"):
		return code
	case v == witnessVariant, v == slotWitnessVariant:
		return code + loadLuaFiles("witness")
	}
	return code + loadLuaFiles("info")
}

// scriptVariants returns each variant of one script. A variant is assembled at its first use.
type scriptVariants [variantCount]func() *script

// script is a Lua script in the form in which it is sent to a node.
type script struct {
	source string
	hash   string
	// hashAsInterface is hash as an interface value, converted once to save an allocation per command.
	hashAsInterface any
}

// newScript joins fragments into one script. Redis has no way for a script to import another.
func newScript(fragments ...fragment) scriptVariants {
	body := join(fragments...)
	var variants scriptVariants
	for v := range variantCount {
		variants[v] = sync.OnceValue(func() *script { return hashScript(v.source(body())) })
	}
	return variants
}

func hashScript(source string) *script {
	sum := sha1.Sum([]byte(source))
	hash := hex.EncodeToString(sum[:])
	return &script{source: source, hash: hash, hashAsInterface: hash}
}

// loadLuaFiles returns the joined code of the named Lua files.
func loadLuaFiles(fileNames ...string) string {
	var code strings.Builder
	for _, name := range fileNames {
		code.WriteString(loadLuaFile(name))
	}
	return code.String()
}

// loadedLuaFiles has the results of loadLuaFile by name, because many scripts include the same files.
var loadedLuaFiles = struct {
	sync.Mutex
	codeByName map[string]string
}{codeByName: make(map[string]string)}

// loadLuaFile returns the code of the named Lua file, with each "${name}" replaced by its constant. It strips
// comments and indentation to keep the script small. It takes every "--" for the start of a comment, so no Lua string
// literal may contain one.
func loadLuaFile(name string) string {
	loadedLuaFiles.Lock()
	defer loadedLuaFiles.Unlock()
	if code, isLoaded := loadedLuaFiles.codeByName[name]; isLoaded {
		return code
	}
	var statements strings.Builder
	for line := range strings.Lines(readLuaFile(name)) {
		statement, _, _ := strings.Cut(line, "--")
		statement = strings.TrimSpace(statement)
		if statement != "" {
			statements.WriteString(statement)
			statements.WriteByte('\n')
		}
	}
	code := luaConstantReplacer.Replace(statements.String())
	loadedLuaFiles.codeByName[name] = code
	return code
}

// readLuaFile returns the text of the named Lua file, from whichever directory has it.
func readLuaFile(name string) string {
	for _, folder := range []string{libraryFolder, scriptFolder, fastPathFolder} {
		source, err := sources.ReadFile(folder + "/" + name + ".lua")
		if err == nil {
			return string(source)
		}
	}
	// TestLuaFilesAreInTheirFolders assembles every script, so it finds a misspelt name.
	panic("wire: there is no file " + name + ".lua")
}

// WitnessUnusable is part of the error with which a script ends if the server does not encode strings as
// witness.lua expects.
const WitnessUnusable = "the witness has an unexpected encoding"

// The epoch is stored as the string identity|MaxTTL|N|admitted|quarantine|floor (R9). Older clients match exactly
// this format, so any further fact needs a key of its own. [protocol.ParseEpoch] reads the same text in Go.
const (
	// epochPattern is the Lua pattern that captures the fields of an epoch.
	epochPattern = "^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$"
	// epochFormat is the format with which Lua's string.format writes an epoch.
	epochFormat = "%s|%.0f|%s|%.0f|%.0f|%s"
)

// luaConstantReplacer replaces the placeholders in Lua files by the names of keys and by other constants.
var luaConstantReplacer = newLuaConstantReplacer()

func newLuaConstantReplacer() *strings.Replacer {
	pairs := []string{
		"${readers_marker}", protocol.ReadersMarker,
		"${barrier_marker}", protocol.BarrierMarker,
		"${long_locks_per_page}", strconv.Itoa(protocol.LongLocksPerPage),
		"${long_lock_page_bytes}", strconv.Itoa(protocol.LongLockPageBytes),
		"${max_tombstones}", strconv.Itoa(protocol.MaxTombstones),
		"${replica_lag}", strconv.FormatInt(protocol.ReplicaLag.Milliseconds(), 10),
		"${max_slots_ahead_of_fair}", strconv.Itoa(protocol.MaxSlotsAheadOfFair),
		"${permit_confirmation_timeout}", strconv.FormatInt(protocol.PermitConfirmationTimeout.Milliseconds(), 10),
		"${watcher_ticket_offset}", strconv.FormatInt(protocol.WatcherTicketOffset, 10),
		"${witness_unusable}", WitnessUnusable,
		"${epoch_pattern}", epochPattern,
		"${epoch_format}", epochFormat,
	}
	for name, text := range keyspace.ScriptConstants() {
		pairs = append(pairs, "${"+name+"}", text)
	}
	return strings.NewReplacer(pairs...)
}

var (
	// voteDetailsLua has the parts of check_vote that only unusual nodes need.
	voteDetailsLua = include(
		"clock", "identitykey", "identity", "quarantine", "evictioncount", "evictions",
		"replicarecords", "replicas", "replicahelpers", "owner",
	)

	// voteDetailExports are the functions of voteDetailsLua that scripts reach through vote_details().
	voteDetailExports = []string{
		"adopt_identity", "check_quarantine", "check_replicas", "evicted_ever", "evicted_since_epoch", "evicts_records",
		"is_about_replicas", "longest_lag", "proven_lag",
	}

	// doubtLua defines the first step of check_vote, which the fast path of an acquire takes too.
	doubtLua = include("epochfields", "doubt")

	// askReplicasLua defines ask_replicas, which returns true if check_replicas lets a master with this epoch vote. It
	// spares the fast path the rest of vote_details. Without Sentinel it is false, which costs less than a function.
	askReplicasLua = join(
		literal("local ask_replicas = behind_sentinel and function(epoch)\n"),
		include("clock", "identitykey", "replicarecords", "replicas"),
		literal("replicas_have_agreed = not check_replicas(epoch)\n"),
		literal("return replicas_have_agreed\n"),
		literal("end\n"),
	)

	// evictionChecksLua defines eviction_checks for the fast path of an acquire, whose ARGV[5] is the eviction state.
	// It returns the functions of evictioncount.lua. Like ask_replicas, it is false unless it is needed.
	evictionChecksLua = join(
		literal("local eviction_checks = ARGV[5] == 'may' and function()\n"),
		include("evictioncount"),
		literal("return evicted_keys, evicted_since_epoch\n"),
		literal("end\n"),
	)

	// voteLua defines the Lua function check_vote, and all that it calls.
	voteLua = join(
		doubtLua,
		include("epoch"),
		defineAtOnce("vote_details", voteDetailsLua, voteDetailExports...),
		include("vote"),
	)

	// lazyVoteLua is a variant of voteLua for the scripts that serve locks. It defines the rest only when the script
	// calls vote_details().
	lazyVoteLua = join(doubtLua, lazyVoteAfterDoubtLua)

	// lazyVoteAfterDoubtLua is the rest of lazyVoteLua, for a script that has its fast path in between.
	lazyVoteAfterDoubtLua = join(
		include("epoch"),
		defineLazily("vote_details", voteDetailsLua, voteDetailExports...),
		include("vote"),
	)

	// guardLua defines the Lua function guard, and the functions that make tokens.
	guardLua = join(lazyVoteLua, include("counter", "guard"))

	// queueLua defines the Lua functions for queues and for readers.
	queueLua = include("now", "readers", "queuekey", "keynames", "publish", "messages", "queue")

	// unlistLua defines the Lua functions that release a long lock. queueLua must come before it.
	unlistLua = include("longlist", "barrier", "unlist")

	// releaseLua defines what queueLua and unlistLua do.
	releaseLua = join(queueLua, unlistLua)

	// beforeFastPathLua defines the Lua functions that the fast paths of a poll and of a handoff call.
	beforeFastPathLua = join(doubtLua, askReplicasLua, include("publish", "fasthelpers"))

	// passFastPathsLua has the fast paths of a handoff. beforeFastPathLua must come before it.
	passFastPathsLua = include("counter", "passfast", "unconfirmed", "handed", "permitfast")

	// afterFastPathLua defines guard, and what else of queueLua beforeFastPathLua lacks.
	afterFastPathLua = join(lazyVoteAfterDoubtLua, include("guard", "now", "readers", "queuekey", "keynames", "messages", "queue"))

	// lazyQueueLua is a variant of queueLua that defines the queue functions only when the script calls
	// queue_functions(). An acquire needs them only if there are readers or waiters. queuekey.lua must come before it.
	lazyQueueLua = defineLazily("queue_functions", include("now", "readers", "keynames", "publish", "messages", "queue"),
		"acquire_shared", "add_more_readers", "is_left_to_waiter")

	// lazyReleaseLua is to releaseLua what lazyQueueLua is to queueLua.
	lazyReleaseLua = join(
		include("keynames", "longlist"),
		defineLazily("queue_functions", include("now", "readers", "publish", "messages", "queue", "barrier", "unlist"),
			"release_readers", "replace_reader", "wake_waiters", "lift_barrier", "leave_barrier", "allow_writes_when_full"),
	)

	// longLocksLua defines the Lua functions for the TTL record and the list of long locks.
	longLocksLua = include("clock", "ttls", "longlist", "longlocks")

	// placeholdersLua defines the same, and the functions for the list of placeholders.
	placeholdersLua = join(longLocksLua, include("placeholders"))

	// lazyLongLocksLua defines what longLocksLua does, but only when the script calls long_lock_functions().
	lazyLongLocksLua = defineLazily("long_lock_functions", longLocksLua, "grant_long_lock", "list_long_lock")

	// lazyListChecksLua defines list_checks(), which compares the list of long locks with the keys. longLocksLua must
	// come before it.
	lazyListChecksLua = defineLazily("list_checks",
		include("now", "readers", "queuekey", "keynames", "barrier", "listentries", "unlistdeleted"),
		"unlist_deleted_locks")

	// acquiringLua defines the Lua functions that the scripts which acquire locks share. lazyVoteLua must come before it.
	acquiringLua = join(include("counter", "guard"), lazyQueueLua, lazyLongLocksLua, include("yields"))

	// voterLua defines the Lua function check_voter, and the functions that it calls.
	voterLua = join(voteLua, include("voter"))

	missingCommandsLua = include("commands")
	voidEpochLua       = include("epochfields", "epoch", "voidepoch")
)
