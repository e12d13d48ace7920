package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/keyspace"
	"github.com/quorumlock/redlock/internal/protocol"
)

// putReaders gives x to the readers with the numbers from first to last on one node. They expire in that order.
func (f *fleet) putReaders(node, first, last int) {
	step := 1
	if last < first {
		step = -1
	}
	var readers []redis.Z
	for number := first; number != last+step; number += step {
		expiry := time.Now().Add(defaultTTL/2).UnixMilli() + int64(len(readers))
		readers = append(readers, redis.Z{Score: float64(expiry), Member: fmt.Sprintf("0123456789a~%04d", number)})
	}
	f.servers[node].put("x", protocol.ReadersMarker, defaultTTL)
	f.assertNoError(f.embedded.Node(node).Client().ZAdd(background, keyspace.Readers("x"), readers...).Err())
}

// A node lists only the readers that expire first, so two nodes with the same readers may list none in common.
func TestInspectWithManyReaders(t *testing.T) {
	const most = protocol.MaxListedReaders
	type row struct {
		onNodes [][2]int // Each entry has the numbers of the first and last reader on one node.
		readers int
	}
	forEachCase(t, embeddedNodes(3), map[string]row{
		"both lists are cut":           {[][2]int{{1, 1000}, {1000, 1}}, 2 * most},
		"one list is cut":              {[][2]int{{1, 1000}, {998, 1000}}, 3},
		"on a minority":                {[][2]int{{1, 1000}}, 0},
		"whole lists with none shared": {[][2]int{{1, most - 1}, {most + 1, 2*most - 1}}, 0},
	}, func(c *client, row row) {
		for node, numbers := range row.onNodes {
			c.putReaders(node, numbers[0], numbers[1])
		}
		state, err := c.Inspect(background, "x")
		c.assertNoError(err)
		c.assertEqual("Held", state.Held, row.readers > 0)
		c.assertEqual("readers", len(state.Readers), row.readers)
		list, err := c.List(background, "")
		c.assertNoError(err)
		c.assertEqual("listed", len(list) > 0, row.readers > 0)
	})
}
