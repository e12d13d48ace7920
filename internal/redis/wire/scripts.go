package wire

import (
	"crypto/sha1" // Redis identifies scripts by their SHA-1 hash.
	"encoding/hex"
	"sync"
)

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

var (
	// voteDetailsLua has the parts of check_vote that only unusual nodes need.
	voteDetailsLua = include(
		"clock", "identity-key", "quarantine", "eviction-count", "evictions", "replicas", "replica-helpers", "owner-record",
	)

	// voteDetailExports are the functions of voteDetailsLua that scripts reach through vote_details().
	voteDetailExports = []string{
		"adopt_identity", "check_quarantine", "check_replicas", "evicted_ever", "evicted_since_epoch", "evicts_records",
		"is_about_replicas", "longest_lag", "proven_lag",
	}

	// doubtLua defines the first step of check_vote, which the fast path of an acquire takes too.
	doubtLua = include("epoch-fields", "find-doubt")

	// askReplicasLua defines ask_replicas, which returns true if check_replicas lets a master with this epoch vote. It
	// spares the fast path the rest of vote_details. Without Sentinel it is false, which costs less than a function.
	askReplicasLua = join(
		literal("local ask_replicas = behind_sentinel and function(epoch)\n"),
		include("clock", "identity-key", "replicas"),
		literal("replicas_have_agreed = not check_replicas(epoch)\n"),
		literal("return replicas_have_agreed\n"),
		literal("end\n"),
	)

	// evictionChecksLua defines eviction_checks for the fast path of an acquire, whose ARGV[5] is the eviction state.
	// It returns the functions of eviction-count.lua. Like ask_replicas, it is false unless it is needed.
	evictionChecksLua = join(
		literal("local eviction_checks = ARGV[5] == 'may' and function()\n"),
		include("eviction-count"),
		literal("return evicted_keys, evicted_since_epoch\n"),
		literal("end\n"),
	)

	// voteLua defines the Lua function check_vote, and all that it calls.
	voteLua = join(
		doubtLua,
		include("epoch"),
		defineAtOnce("vote_details", voteDetailsLua, voteDetailExports...),
		include("check-vote"),
	)

	// lazyVoteLua is a variant of voteLua for the scripts that serve locks. It defines the rest only when the script
	// calls vote_details().
	lazyVoteLua = join(doubtLua, lazyVoteAfterDoubtLua)

	// lazyVoteAfterDoubtLua is the rest of lazyVoteLua, for a script that has its fast path in between.
	lazyVoteAfterDoubtLua = join(
		include("epoch"),
		defineLazily("vote_details", voteDetailsLua, voteDetailExports...),
		include("check-vote"),
	)

	// guardLua defines the Lua function guard, and the functions that make tokens.
	guardLua = join(lazyVoteLua, include("raise-counter", "guard"))

	// queueLua defines the Lua functions for queues and for readers.
	queueLua = include("readers", "queue-key", "derived-keys", "publish", "queue")

	// unlistLua defines the Lua functions that release a long lock. queueLua must come before it.
	unlistLua = include("long-lock-list", "barrier", "unlist")

	// releaseLua defines what queueLua and unlistLua do.
	releaseLua = join(queueLua, unlistLua)

	// beforeFastPathLua defines the Lua functions that the fast paths of a poll and of a handoff call.
	beforeFastPathLua = join(doubtLua, askReplicasLua, include("publish", "fast-path-helpers"))

	// handoffFastPathsLua has the fast paths of a handoff. beforeFastPathLua must come before it.
	handoffFastPathsLua = include("raise-counter", "handoff-fast", "unconfirmed-permits", "handed-off-permits", "handoff-permit-fast")

	// afterFastPathLua defines guard, and what else of queueLua beforeFastPathLua lacks.
	afterFastPathLua = join(lazyVoteAfterDoubtLua, include("guard", "readers", "queue-key", "derived-keys", "queue"))

	// lazyQueueLua is a variant of queueLua that defines the queue functions only when the script calls
	// queue_functions(). An acquire needs them only for readers, waiters and slot listings. queue-key.lua must come before it.
	lazyQueueLua = defineLazily("queue_functions",
		include("readers", "derived-keys", "publish", "queue", "vacancies", "slot-listing"),
		"acquire_shared", "add_more_readers", "is_left_to_waiter", "add_listing")

	// lazyReleaseLua is to releaseLua what lazyQueueLua is to queueLua.
	lazyReleaseLua = join(
		include("derived-keys", "long-lock-list"),
		defineLazily("queue_functions", include("readers", "publish", "queue", "barrier", "unlist"),
			"release_readers", "replace_reader", "wake_waiters", "lift_barrier", "leave_barrier", "allow_writes_when_full"),
	)

	// longLocksLua defines the Lua functions for the TTL record and the list of long locks.
	longLocksLua = include("clock", "ttl-record", "long-lock-list", "long-locks")

	// placeholdersLua defines the same, and the functions for the list of placeholders.
	placeholdersLua = join(longLocksLua, include("placeholders"))

	// lazyLongLocksLua defines what longLocksLua does, but only when the script calls long_lock_functions().
	lazyLongLocksLua = defineLazily("long_lock_functions", longLocksLua, "grant_long_lock", "list_long_lock")

	// lazyListChecksLua defines list_checks(), which compares the list of long locks with the keys. longLocksLua must
	// come before it.
	lazyListChecksLua = defineLazily("list_checks",
		include("readers", "queue-key", "derived-keys", "barrier", "list-entries", "unlist-deleted"),
		"unlist_deleted_locks")

	// acquiringLua defines the Lua functions that the scripts which acquire locks share. lazyVoteLua must come before it.
	acquiringLua = join(include("raise-counter", "guard"), lazyQueueLua, lazyLongLocksLua, include("yield-to-waiters"))

	// voterLua defines the Lua function check_voter, and the functions that it calls.
	voterLua = join(voteLua, include("check-voter"))

	missingCommandsLua = include("find-missing-commands")
	voidEpochLua       = include("epoch-fields", "epoch", "invalidate-epoch")
)
