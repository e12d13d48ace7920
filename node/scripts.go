package node

import (
	"crypto/sha1" // Redis identifies scripts by it
	"embed"
	"encoding/hex"
	"hash/fnv"
	"strings"
)

//go:embed lua/*.lua
var sources embed.FS

// lua joins the sources of these scripts.
func lua(names ...string) string {
	var text strings.Builder
	for _, name := range names {
		source, err := sources.ReadFile("lua/" + name + ".lua")
		if err != nil {
			panic(err) // impossible: tests load all scripts
		}
		text.Write(source)
	}
	return text.String()
}

type script struct {
	source, hash string
	word         any // the hash as go-redis takes it, made once
}

func newScript(source string) script {
	sum := sha1.Sum([]byte(source))
	hash := hex.EncodeToString(sum[:])
	return script{source, hash, hash}
}

// rareLua holds the functions that an acquire or release needs only for readers, or if
// somebody waits. They are defined at the first use, since defining them takes longer
// than the rest of the script.
var rareLua = lua("queuekey") + "local made\nlocal function rare()\nif made then return made end\n" + lua("readers", "queue") +
	"made = {share = share, follow = follow, part = part, swap = swap, wake = wake, promised = promised, though_full = though_full}\nreturn made\nend\n"

// queueLua defines the functions for queues, and those that they call.
var queueLua = lua("readers", "queuekey", "queue")

// guardLua defines guard, and the functions that it calls.
var guardLua = lua("kept", "evictions", "guard")

// commandsLua is for a new connection. The scripts of the operations are in their rows.
var commandsLua = lua("commands")

// The keys on every node, in addition to the locks.
const (
	EpochKey    = "redlock:epoch"    // see guard.lua
	IdentityKey = "redlock:identity" // see guard.lua
	TTLsKey     = "redlock:ttls"     // see ttls.lua
	CountersKey = "redlock:tokens"   // a sorted set of counters, by number
	QueuePrefix = "redlock:queue:"   // see QueueKey
	// EvictionsKey has the number of evictions that the epoch covers: see evictions.lua.
	EvictionsKey = "redlock:evictions"
	// ReadersPrefix begins the keys with the readers of a lock: see readers.lua.
	ReadersPrefix = "redlock:readers:"
)

// counters is the number of counters on a node. Names share counters by hash, so names
// that are used only once leave nothing behind. The number and the hash are part of the
// protocol: all clients of a fleet must use the same.
const counters = 4096

func counterOf(key string) int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(Family(key)))
	return int(h.Sum32() % counters)
}
