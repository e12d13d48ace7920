package goredis

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

// NewInSlot is [New] for a client whose connections lead to the master of a hash slot, such as one of package
// cluster. If slot is nil, the node is an ordinary master.
func NewInSlot(client *redis.Client, slot *driver.HashSlot, timeout time.Duration) driver.Client {
	adapter := newOwnConnectionsClient(client, programHooksOf(client), timeout, 0)
	if slot == nil {
		return adapter
	}
	return &slotClient{ownConnectionsClient: adapter, slot: *slot}
}

// slotClient implements driver.SlotClient.
type slotClient struct {
	*ownConnectionsClient
	slot driver.HashSlot
}

func (c *slotClient) HashSlot() driver.HashSlot { return c.slot }

// Subscribe uses sharded pub/sub if the server has it, as publish.lua does.
func (c *slotClient) Subscribe(
	ctx context.Context, channel string, maxSilence time.Duration, onSubscribed func(), onMessage func(string),
) error {
	err := c.subscribeWith(ctx, (*redis.PubSub).SSubscribe, channel, maxSilence, onSubscribed, onMessage)
	if !redis.HasErrorPrefix(err, "unknown command") {
		return err
	}
	return c.ownConnectionsClient.Subscribe(ctx, channel, maxSilence, onSubscribed, onMessage)
}
