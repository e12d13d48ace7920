package embedded

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// The library's scripts must run in the reused Lua state. Falling back to miniredis gives the same results, but makes
// every test on embedded nodes several times slower.
func TestScriptsOfTheLibraryAreNotLeftToMiniredis(t *testing.T) {
	for _, op := range []protocol.Op{protocol.OpAcquire, protocol.OpExtend, protocol.OpRelease, protocol.OpHandoff, protocol.OpPoll, protocol.OpWatch} {
		source, _ := wire.ScriptOf(op)
		if source == "" || compile(source) == nil {
			t.Errorf("%v: the script is missing, does not compile, or uses one of %v", op, unsupportedNames)
		}
	}
}
