package upstream

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
)

func ping(ctx context.Context, conn *Conn) (any, error) {
	results := make([]wire.Result, 1)
	err := conn.Exchange(ctx, [][]any{{"ping"}}, results, func() {})
	return results[0].Value, err
}

func TestPooledConnDiscardsResultsOfAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		redis := newMaster("a")
		f := newFixture(t, config{target: driver.Target{Pooled: true}}, redis)
		conn := f.mustConnect()

		value, err := ping(t.Context(), conn)
		require.NoError(t, err)
		require.Equal(t, "result from the same server", value, "PONG")

		redis.answers["info server"] = "run_id:b"
		value, err = ping(t.Context(), conn)
		require.ErrorIs(t, err, ErrOtherServerReplied)
		require.Equal(t, "result from another server", value, nil)
	})
}

func TestConnReportsRepliesOnlyDuringHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, config{target: driver.Target{Pooled: true}}, newMaster("a"))
		replies := 0
		conn, err := f.server.Connect(t.Context(), func() { replies++ })
		require.NoError(t, err)
		require.Equal(t, "replies after the handshake", replies, 1)

		_, err = ping(t.Context(), conn)
		require.NoError(t, err)
		require.Equal(t, "replies after a ping", replies, 1)
	})
}

type directConn struct {
	driver.DirectConn
	isAllowed bool
}

func (c directConn) CanExchangeDirectly() bool { return c.isAllowed }

func TestWhichConnsAllowDirectSends(t *testing.T) {
	for name, test := range map[string]struct {
		duplex   driver.DuplexConn
		hashSlot *driver.HashSlot
		want     bool
	}{
		"allowed by the driver": {duplex: directConn{isAllowed: true}, want: true},
		"refused by the driver": {duplex: directConn{}},
		"not duplex":            {},
		"hash slot":             {duplex: directConn{isAllowed: true}, hashSlot: new(driver.HashSlot)},
	} {
		conn := &Conn{duplex: test.duplex, facts: &Facts{hashSlot: test.hashSlot}}
		require.Equal(t, name, conn.Direct() != nil, test.want)
	}
}
