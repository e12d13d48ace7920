// Package keyspace builds the name of every key and channel that the library uses on a node.
//
// The key of a lock is the user's key prefix followed by the lock's name; see [Space]. All other
// keys begin with "redlock:". Some exist once on each node, such as [Epoch]. The others belong to
// one lock or semaphore, such as its [Queue], and are named so that a Redis Cluster puts them
// into the hash slot of that lock. docs/internals/rules.md lists what each key holds.
//
// A [Namespace] is a prefix for all of these names. The constants and functions for the library's own keys return names
// in the default namespace, so pass their results to [Namespace.Qualify].
//
// On a Redis Cluster, each node is a hash slot, called a voter, and adds its hash tag to all names; see [NodeSpace]. A
// group is one of several fleets across which locks are sharded; see [GroupOf].
//
// The Lua scripts build some keys themselves. They take the fixed parts of those keys from
// [ScriptConstants], so that each name is defined only here.
//
// All names are shared with other clients of the fleet, which may run another version of the
// library. A changed name therefore breaks mutual exclusion or waiting during an upgrade.
package keyspace

import (
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
)

// libraryPrefix begins every key and channel that the library names itself.
const libraryPrefix = "redlock:"

// These keys exist once on each node.
const (
	// Epoch is the key of a node's membership record, which says from when on the node may vote (R9); see
	// epoch.lua.
	Epoch = libraryPrefix + "epoch"
	// Identity is the key that records which server process had the node's data; see epoch-records.lua.
	Identity = libraryPrefix + "identity"
	// Follow is the key that records how the replicas of a master behind Sentinel have followed it; see
	// replicas.lua.
	Follow = libraryPrefix + "follow"
	// TTLs is the key that remembers TTLs above the MaxTTL, for as long as locks with such a TTL may
	// still exist; see ttl-record.lua.
	TTLs = libraryPrefix + "ttls"
	// LongLocks is the key of the sorted set that lists the locks whose TTL is above the MaxTTL (R19); see
	// long-lock-list.lua.
	LongLocks = libraryPrefix + "long"
	// Tombstones is the key of the sorted set that records which long locks were released (R19); see long-lock-list.lua.
	Tombstones = libraryPrefix + "tombstones"
	// Copier is the key that names the client whose turn it is to copy long locks to the node; see copy-long-locks.lua.
	Copier = libraryPrefix + "copier"
	// Placeholders is the key of the sorted set that lists the MinHolds that outlast a quarantine (R11); see
	// placeholders.lua.
	Placeholders = libraryPrefix + "placeholders"
	// PlaceholderCopier is like [Copier], for placeholders; see copy-placeholders.lua.
	PlaceholderCopier = libraryPrefix + "placeholdercopier"
	// Counters is the key of the sorted set that holds the token counters (R10).
	Counters = libraryPrefix + "tokens"
	// Evictions is the key that stores the server's count of evicted keys at the time when [Epoch] was
	// written. A different count reveals new evictions; see evictions.lua.
	Evictions = libraryPrefix + "evictions"
	// Witness is the key whose encoding reveals a restart or failover where scripts may not call INFO; see
	// witness.lua.
	Witness = libraryPrefix + "witness"
	// Owner is the key that names the last server known to be the only master of a hash slot (R18); see owner-record.lua. No
	// other key may begin with the same letter, because docs/internals/servers.md has an ACL pattern that denies it by that.
	Owner = libraryPrefix + "owner"
	// RollCall is the key by which clients take turns at the roll call of a hash slot; see roll-call.lua.
	RollCall = libraryPrefix + "rollcall"
	// Received is the key that stores how many bytes a master has received by replication; see quarantine.lua.
	Received = libraryPrefix + "received"
)

const (
	// QueuePrefix begins the key of every queue of waiters.
	QueuePrefix = libraryPrefix + "queue:"
	// ReadersPrefix begins the key of every set of readers; see readers.lua.
	ReadersPrefix = libraryPrefix + "readers:"
	// LibraryPattern is the glob pattern that matches all of the library's own keys and channels.
	LibraryPattern = libraryPrefix + "*"
	// QuarantineStartMember is a special member of the sorted set [Counters]. Its score is not a counter,
	// but the time at which the node's quarantine began: a client's time in ms, negated.
	QuarantineStartMember = "began"
	// FloorMember is a special member of the sorted set [Counters]. Its score is the node's highest token floor; see
	// token-floor.lua.
	FloorMember = "floor"
)

// NodeKeys returns the keys that exist once on each node.
func NodeKeys() []string {
	return []string{
		Epoch, Identity, Follow, TTLs, LongLocks, Tombstones, Copier, Placeholders, PlaceholderCopier,
		Counters, Evictions, Witness, Owner, RollCall, Received,
	}
}

// isReserved reports whether the default namespace keeps its own data in a key,
// so that no lock may use it.
func isReserved(key string) bool {
	if !strings.HasPrefix(key, libraryPrefix) {
		return false
	}
	return slices.Contains(NodeKeys(), key) || strings.HasPrefix(key, QueuePrefix) || strings.HasPrefix(key, ReadersPrefix)
}

// Queue returns the key of a lock's queue of waiters. The Lua function queue_key in derived-keys.lua computes
// the same key.
func Queue(lockKey string) string {
	if !hasHashTag(lockKey) {
		return QueuePrefix + "{" + lockKey + "}"
	}
	// Without the second colon, the locks "{x}" and "x" would share one queue.
	return QueuePrefix + ":" + lockKey
}

// Readers returns the key of the set that lists the readers of a lock. readers_key in
// readers.lua computes the same key.
func Readers(lockKey string) string {
	if !hasAnyBracedText(lockKey) {
		return ReadersPrefix + "{" + lockKey + "}"
	}
	return ReadersPrefix + ":" + lockKey
}

// Channel returns the channel on which nodes publish messages to the Locker with this ID.
func Channel(lockerID string) string { return libraryPrefix + lockerID }

// DoctorKey returns a test key for "redlock doctor", which checks with it that the Redis user may access
// the library's keys.
func DoctorKey(random string) string { return libraryPrefix + "doctor-" + random }

// CounterCount is the number of fencing token counters on a node. A hash of the lock's key selects the
// counter, so unused lock names leave no counters behind. All clients of a fleet must agree on this number
// and on the hash.
const CounterCount = 4096

// CounterIndex returns the number of the counter from which a lock takes its tokens. All slots of
// a semaphore use one counter, so that tokens rise across its permits.
func CounterIndex(lockKey string) int {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(Family(lockKey)))
	return int(hash.Sum32() % CounterCount)
}

// CounterMember returns the member of [Counters] from which a lock takes its tokens.
func CounterMember(lockKey string) string { return strconv.Itoa(CounterIndex(lockKey)) }

// ScriptConstants returns the text that replaces each placeholder "${name}" in the Lua scripts.
// The replacement happens once, when a script is assembled, so it costs nothing on a node.
func ScriptConstants() map[string]string {
	return map[string]string{
		"follow_key":       Follow,
		"identity_key":     Identity,
		"ttls_key":         TTLs,
		"long_locks_key":   LongLocks,
		"tombstones_key":   Tombstones,
		"copier_key":       Copier,
		"counters_key":     Counters,
		"placeholders_key": Placeholders,
		"placeholder_turn": PlaceholderCopier,
		"floor_member":     FloorMember,
		"evictions_key":    Evictions,
		"witness_key":      Witness,
		"owner_key":        Owner,
		"roll_call_key":    RollCall,
		"received_key":     Received,
		"queue_prefix":     QueuePrefix,
		"readers_prefix":   ReadersPrefix,
		"channel_prefix":   Channel(""),
		"family_suffix":    semaphoreFamilySuffix,
		"vacancies_suffix": freeSlotListSuffix,
		"quarantine_start": QuarantineStartMember,
	}
}

// hasHashTag reports whether a key has a {tag} that determines its hash slot in a Redis Cluster.
// Redis looks at the first opening brace only.
func hasHashTag(key string) bool {
	_, afterBrace, found := strings.Cut(key, "{")
	return found && strings.IndexByte(afterBrace, '}') > 0
}

// hasAnyBracedText reports whether any pair of braces in a key encloses some text. The result
// differs from that of hasHashTag for a key such as "{}{x}".
func hasAnyBracedText(key string) bool {
	lastClosing := strings.LastIndexByte(key, '}')
	for i := range lastClosing {
		if key[i] == '{' && key[i+1] != '}' {
			return true
		}
	}
	return false
}
