package goredis

// If an OnConnect function ignores a time-out, go-redis keeps the connection, and each later command on it gets the reply
// to an earlier one. A grant would then count for the wrong lock. The adapter cannot close a connection of the program's
// pool, so it follows each script with a marker, whose reply it knows.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
	"github.com/quorumlock/redlock/internal/wire"
)

var errShiftedReply = errors.New("the reply may be that to another command: " +
	"the client's OnConnect function must return the errors of its commands")

func hasOnConnect(client redis.UniversalClient) bool {
	switch client := client.(type) {
	case *redis.Client:
		return client.Options().OnConnect != nil
	case *redis.ClusterClient:
		return client.Options().OnConnect != nil
	case *redis.Ring:
		return client.Options().OnConnect != nil
	}
	return false
}

// markingConn discards the result of a script unless that of its marker comes next.
type markingConn struct{ driver.Conn }

func (c markingConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	var marked [][]any
	markers := make([]string, len(commands))
	for i, command := range commands {
		marked = append(marked, command)
		if keys := wire.KeysOf(command); len(keys) > 0 {
			markers[i] = rand.Text()
			// The key leads the marker to the same server.
			marked = append(marked, []any{"eval", "return ARGV[1]", 1, keys[0], markers[i]})
		}
	}
	unread := make([]wire.Result, len(marked))
	err := c.Conn.Do(ctx, marked, unread)
	for i, marker := range markers {
		results[i] = unread[0]
		unread = unread[1:]
		if marker == "" {
			continue
		}
		if results[i].Value != nil && unread[0].Value != marker {
			results[i] = wire.Result{Err: errShiftedReply}
			err = cmp.Or(err, errShiftedReply)
		}
		unread = unread[1:]
	}
	return err
}
