package embedded

import (
	"testing"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// A script that is left to miniredis gives the same results, but makes every test on embedded nodes several times slower.
func TestScriptsOfTheLibraryAreNotLeftToMiniredis(t *testing.T) {
	for _, op := range []protocol.Op{protocol.OpAcquire, protocol.OpExtend, protocol.OpRelease, protocol.OpPass, protocol.OpPoll, protocol.OpWatch} {
		source, _ := wire.ScriptOf(op)
		if source == "" || compile(source) == nil {
			t.Errorf("%v: its script has a name that newLuaState lacks: one of %v", op, unsupportedNames)
		}
	}
}
