package servercheck

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// ErrPartialHook rules out best effort too: a name would have two keys, and so two holders.
var ErrPartialHook = fmt.Errorf("%w: a client hook rewrites the keys of some scripts but not others: "+
	"the hook must handle EVAL and EVALSHA identically",
	nodeerror.ErrConfig)

// HookPrefix returns what is put before each key on its way to the server. It returns an ErrConfig if keys are changed
// in another way.
func HookPrefix(ctx context.Context, conn driver.Conn, space keyspace.NodeSpace) (string, error) {
	// The key is sent twice, because some hooks change only the first key of a command.
	key := space.Qualify(keyspace.Epoch)
	bySource, byHash := wire.KeysProbe(key, key)
	values, err := queryWithOptionalCommands(ctx, conn, 1, bySource, byHash) // A SCRIPT FLUSH may come between the two.
	if err != nil {
		return "", err
	}
	first, second, ok := wire.ParseKeysProbe(values[0])
	if !ok {
		return "", fmt.Errorf("unexpected reply %v", values[0])
	}
	if firstByHash, secondByHash, ok := wire.ParseKeysProbe(values[1]); ok && (firstByHash != first || secondByHash != second) {
		return "", ErrPartialHook
	}
	prefix, isPrefixed := strings.CutSuffix(first, key)
	movesHashSlot := space.HashTag != "" && strings.Contains(prefix, "{")
	if !isPrefixed || second != first || movesHashSlot {
		return "", nodeerror.UnsafeServer(
			fmt.Sprintf("a client hook rewrites key %q in a way that the lock scripts cannot reproduce "+
				"(two copies of the key became %q and %q)", key, first, second),
			"on every host, use a client without that hook, and use WithNamespace to isolate applications")
	}
	return prefix, nil
}
