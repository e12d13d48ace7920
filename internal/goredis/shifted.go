package goredis

// If an OnConnect function ignores a time-out, go-redis keeps the connection, and each later command on it gets the reply
// to an earlier one. A grant would then count for the wrong lock. The adapter cannot close a connection of the program's
// pool, so it sends a marker, whose reply it knows, with each script.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"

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

// markingConn discards the result of a script unless that of its marker has come next to it.
type markingConn struct {
	driver.Conn
	// markerIsFirst is for a cluster. There a marker after the script might read the script's MOVED, and go-redis would repeat
	// the marker alone. Other clients need the script first: they leave a demoted master only if the first reply is READONLY.
	markerIsFirst bool
}

func (c markingConn) Do(ctx context.Context, commands [][]any, results []wire.Result) error {
	var allCommands [][]any
	markers := make([]string, len(commands))
	positions := make([]int, len(commands))
	markerOffset := 1
	if c.markerIsFirst {
		markerOffset = -1
	}
	for i, command := range commands {
		positions[i] = len(allCommands)
		allCommands = append(allCommands, command)
		if keys := wire.KeysOf(command); len(keys) > 0 {
			markers[i] = rand.Text()
			// The key leads the marker to the same server.
			allCommands = append(allCommands, []any{"eval", "return ARGV[1]", 1, keys[0], markers[i]})
			if c.markerIsFirst {
				slices.Reverse(allCommands[positions[i]:])
				positions[i]++
			}
		}
	}
	allResults := make([]wire.Result, len(allCommands))
	err := c.Conn.Do(ctx, allCommands, allResults)
	for i, position := range positions {
		results[i] = allResults[position]
		if markers[i] == "" {
			continue
		}
		echo := allResults[position+markerOffset].Value
		bothHaveFailed := echo == nil && results[i].Value == nil // The script's error says more then.
		if echo != markers[i] && !bothHaveFailed {
			results[i] = wire.Result{Err: errShiftedReply}
			err = cmp.Or(err, errShiftedReply)
		}
	}
	return err
}
