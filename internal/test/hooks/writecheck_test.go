package hooks

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// A Locker cannot imitate a hook that adds a suffix. If the write check that follows an error bypassed the hook, the ACL
// would deny its key, and the node would count as down permanently.
func TestWriteCheckUsesTheKeyThatAHookMakes(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	redlocktest.RequireServer(t)
	node := redlocktest.New(t, 1, redlocktest.Processes()).Node(0)
	admin := node.Client()
	require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "locks", "on", ">secret", "~*:prod", "&*", "+@all").Err())
	require.NoError(t, admin.RPush(t.Context(), "list:prod", "data").Err())
	client := redis.NewClient(&redis.Options{Addr: node.Addr(), Username: "locks", Password: "secret"})
	defer client.Close()
	client.AddHook(keyAffixHook("", ":prod"))
	var log logBuffer
	locker := newLocker(t, []redis.UniversalClient{client}, redlock.WithBestEffort(), log.option())

	// The check for the second error follows after a second, in a batch without requests that need the hooks.
	for range 2 {
		require.ErrorContains(t, locker.TryDo(t.Context(), "list", doNothing), "WRONGTYPE")
	}
	time.Sleep(1200 * time.Millisecond)
	require.NoError(t, locker.Ready(t.Context()))
	log.assertCount(t, 0, string(redlock.NodeDown))
}
