package wire

import "github.com/quorumlock/redlock/internal/protocol"

// These script fragments are exported for package wire_test. Tests that start servers must be in that package, because
// redlocktest imports this one.
var (
	AcquireFastLua = loadLuaFiles("acquire-fast")
	ReleaseFastLua = withoutNamespace(loadLuaFiles("release-one-fast", "read-holders", "release-fast"))
	// FastPathEnd is the code that returns the result of a fast path.
	FastPathEnd = "if fast_result then\nreturn fast_result\nend\n"
	// ScriptEnd is the code that follows the body of each script.
	ScriptEnd = "end\n" + loadLuaFiles("receipt")

	QueueLua     = defaultVariant.prelude("in_cluster") + queueLua()
	KeyNamesLua  = defaultVariant.prelude("in_cluster") + loadLuaFiles("queue-key")
	CrossSlotLua = variantFor(&protocol.Rules{}).prelude("'EXISTS'")
	ReadersLua   = defaultVariant.prelude("in_cluster") + loadLuaFiles("readers")
)
