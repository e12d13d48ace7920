package hooks

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/redis/goredis"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/redlock"
)

// mixingClient is an application's wrapper around a node.Client, with a bug: each acquire gets the result of the previous
// one. It implements nothing but node.Client.
type mixingClient struct {
	node.Client
	previous atomic.Pointer[node.Result]
}

func (c *mixingClient) Connect() node.Conn { return mixingConn{Conn: c.Client.Connect(), client: c} }

type mixingConn struct {
	node.Conn
	client *mixingClient
}

func (c mixingConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	err := c.Conn.Do(ctx, commands, results)
	for i, words := range commands {
		command, ok := wire.ParseCommand(words)
		if !ok || command.Op != protocol.OpAcquire || results[i].Value == nil {
			continue
		}
		if previous := c.client.previous.Swap(new(results[i])); previous != nil {
			results[i] = *previous
		}
	}
	return err
}

// Every node refuses the second call, because another Locker holds that lock. The wrapper gives each of these commands
// the grant of the first call instead.
func TestResultsMixedUpByAnApplicationsClientGrantNoLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fleet := newBootstrappedFleet(t)
		_, err := fleet.Locker(t).TryLock(t.Context(), "held")
		require.NoError(t, err)
		var clients []node.Client
		for _, client := range newClients(t, fleet) {
			clients = append(clients, &mixingClient{Client: goredis.New(client, time.Second, 0)})
		}
		locker, err := redlock.NewClients(clients, new(logBuffer).option())
		require.NoError(t, err)
		defer locker.Close()

		_, err = locker.TryLock(t.Context(), "free")
		require.NoError(t, err)
		synctest.Wait()
		if _, err = locker.TryLock(t.Context(), "held"); err == nil {
			t.Fatal("the lock was granted to a second holder")
		}
		assertStrayReply(t, "TryLock", err)
	})
}
