package goredis

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
)

var errUnsubscribed = errors.New("the server closed the subscription")

// subscribeCommand is PubSub.Subscribe or PubSub.SSubscribe.
type subscribeCommand func(*redis.PubSub, context.Context, ...string) error

func (c *ownConnectionsClient) Subscribe(
	ctx context.Context, channel string, maxSilence time.Duration, onSubscribed func(), onMessage func(string),
) error {
	return c.subscribeWith(ctx, (*redis.PubSub).Subscribe, channel, maxSilence, onSubscribed, onMessage)
}

// subscribeWith is Subscribe with a choice of the command.
func (c *ownConnectionsClient) subscribeWith(
	ctx context.Context, subscribe subscribeCommand,
	channel string, maxSilence time.Duration, onSubscribed func(), onMessage func(string),
) error {
	// The dialer closes the subscription's connection when this context ends.
	ctx, cancel := context.WithCancel(driver.ForSubscription(ctx))
	defer cancel()
	subscription := c.subscriptionClient.Subscribe(ctx)
	defer func() { _ = subscription.Close() }()
	if err := subscribe(subscription, ctx, channel); err != nil {
		return err
	}
	var confirmed, awaitingHeartbeat bool
	for {
		received, err := subscription.ReceiveTimeout(ctx, maxSilence)
		var netErr net.Error
		switch {
		case errors.As(err, &netErr) && netErr.Timeout() && !awaitingHeartbeat && ctx.Err() == nil:
			// Subscribing again serves as a heartbeat. Unlike PING it needs no further permission.
			awaitingHeartbeat = true
			err = subscribe(subscription, ctx, channel)
		case err == nil:
			awaitingHeartbeat = false
		}
		if err != nil {
			return err
		}
		switch received := received.(type) {
		case *redis.Subscription:
			if received.Count == 0 { // A server unsubscribes its clients from a hash slot that it loses.
				return errUnsubscribed
			}
			if !confirmed { // Later confirmations are replies to heartbeats.
				confirmed = true
				onSubscribed()
			}
		case *redis.Message:
			onMessage(received.Payload)
		}
	}
}
