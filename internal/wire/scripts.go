package wire

import (
	"crypto/sha1" // Redis identifies scripts by their SHA-1 hash.
	"embed"
	"encoding/hex"
	"strings"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

//go:embed lua/*.lua
var sources embed.FS

// script is a Lua script in the form in which it is sent to a node.
type script struct {
	source string
	hash   string
	// hashAsInterface is hash as an interface value, converted once to save an allocation per command.
	hashAsInterface any
}

// newScript joins pieces of Lua into one script. Redis has no way for a script to import another.
func newScript(pieces ...string) script {
	source := strings.Join(pieces, "")
	sum := sha1.Sum([]byte(source))
	hash := hex.EncodeToString(sum[:])
	return script{source: source, hash: hash, hashAsInterface: hash}
}

// loadLuaFiles returns the joined code of the named files in the folder lua, with each "${name}" replaced by its
// constant. It strips comments and indentation to keep the script small. It takes every "--" for the start
// of a comment, so no Lua string literal may contain one.
func loadLuaFiles(fileNames ...string) string {
	var code strings.Builder
	for _, name := range fileNames {
		source, err := sources.ReadFile("lua/" + name + ".lua")
		if err != nil {
			panic(err) // The files are embedded, so any test of this package finds a wrong name.
		}
		for line := range strings.Lines(string(source)) {
			statement, _, _ := strings.Cut(line, "--")
			statement = strings.TrimSpace(statement)
			if statement != "" {
				code.WriteString(statement)
				code.WriteByte('\n')
			}
		}
	}
	return luaConstantReplacer.Replace(code.String())
}

// luaConstantReplacer replaces the placeholders in Lua files by the names of keys and by other constants.
var luaConstantReplacer = newLuaConstantReplacer()

func newLuaConstantReplacer() *strings.Replacer {
	pairs := []string{"${readers_marker}", protocol.ReadersMarker}
	for name, text := range keyspace.ScriptConstants() {
		pairs = append(pairs, "${"+name+"}", text)
	}
	return strings.NewReplacer(pairs...)
}

var (
	// guardLua defines the Lua function guard, and the functions that guard calls.
	guardLua = loadLuaFiles("replicas", "evictions", "guard")

	// queueLua defines the Lua functions for queues and for readers.
	queueLua = loadLuaFiles("readers", "keynames", "queue")

	// lazyQueueLua is a variant of queueLua that defines the queue functions only when the script calls
	// queue_functions(). Defining them takes longer than the rest of an acquire or release, which needs
	// them only if there are readers or waiters.
	lazyQueueLua = loadLuaFiles("keynames") +
		"local exported\nlocal function queue_functions()\nif exported then return exported end\n" +
		loadLuaFiles("readers", "queue", "queueexports") +
		"return exported\nend\n"

	missingCommandsLua = loadLuaFiles("commands")
)

// MissingCommandsProbe returns a command that checks whether scripts on a server can call the named Redis
// commands. Its result lists those that they cannot call.
func MissingCommandsProbe(names ...any) []any {
	return append([]any{"eval", missingCommandsLua, 0}, names...)
}
