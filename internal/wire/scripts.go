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
	// hashWord is hash as an interface value, converted once to save an allocation per command.
	hashWord any
}

// newScript joins pieces of Lua into one script. Redis has no way for a script to import another.
func newScript(pieces ...string) script {
	source := strings.Join(pieces, "")
	sum := sha1.Sum([]byte(source))
	hash := hex.EncodeToString(sum[:])
	return script{source: source, hash: hash, hashWord: hash}
}

// lua returns the code of these files of the folder lua. It replaces each placeholder "${name}" by
// its constant, and drops comments and indentation, so that explanations add nothing to the wire.
// Two hyphens in a row therefore must not appear in a string literal.
func lua(fileNames ...string) string {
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
	return placeholders.Replace(code.String())
}

// placeholders replaces the placeholders in Lua files by the names of keys and by other constants.
var placeholders = newPlaceholderReplacer()

func newPlaceholderReplacer() *strings.Replacer {
	pairs := []string{"${readers_marker}", protocol.ReadersMarker}
	for name, text := range keyspace.ScriptConstants() {
		pairs = append(pairs, "${"+name+"}", text)
	}
	return strings.NewReplacer(pairs...)
}

var (
	// guardLua defines the Lua function guard, and the functions that guard calls.
	guardLua = lua("replicas", "evictions", "guard")

	// queueLua defines the Lua functions for queues and for readers.
	queueLua = lua("readers", "keynames", "queue")

	// lazyQueueLua defines the Lua function queue_functions, which returns the functions of queueLua
	// that an acquire or release needs only for readers or if somebody waits. They are defined at the
	// first call, because defining them takes longer than the rest of such a script.
	lazyQueueLua = lua("keynames") +
		"local exported\nlocal function queue_functions()\nif exported then return exported end\n" +
		lua("readers", "queue", "queueexports") +
		"return exported\nend\n"

	missingCommandsLua = lua("commands")
)

// MissingCommandsProbe returns a command whose result lists those of the named Redis commands that
// scripts cannot call on a server.
func MissingCommandsProbe(names ...any) []any {
	return append([]any{"eval", missingCommandsLua, 0}, names...)
}
