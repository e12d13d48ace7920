package main

import (
	"context"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// The openers in this file use each library as a typical application does: with default go-redis
// clients, a call that would wait for a holder, and a cancellable context such as that of a request.

// applicationClients returns a new go-redis client with default options for each node.
func applicationClients(fleet *redlocktest.Fleet) []redis.UniversalClient {
	var clients []redis.UniversalClient
	for _, node := range fleet.Nodes() {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: node.Addr()}))
	}
	return clients
}

func doNothing(context.Context, *redlock.Lock) error { return nil }

// typicalRedlock makes the call that the README shows.
func typicalRedlock(fleet *redlocktest.Fleet) subject {
	bootstrapAMinuteAgo(fleet, nil)
	clients := applicationClients(fleet)
	var locker *redlock.Locker
	if len(clients) == 1 {
		locker = must(redlock.NewUniversal(clients[0]))
	} else {
		locker = must(redlock.New(clients))
	}
	return subject{
		cycle: func(ctx context.Context, name string) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return locker.Do(ctx, name, doNothing, redlock.Wait(time.Minute))
		},
		close: func() {
			_ = locker.Close()
			for _, client := range clients {
				_ = client.Close()
			}
		},
	}
}

// typicalRedsync calls LockContext and UnlockContext, with one pool for each node.
func typicalRedsync(opts ...redsync.Option) opener {
	return withCancellableContext(redsyncOpener(applicationClients, opts...))
}

// withCancellableContext makes each cycle use the library's waiting call and a new cancellable context.
func withCancellableContext(open opener) opener {
	return func(fleet *redlocktest.Fleet) subject {
		s := open(fleet)
		s.cycle = func(ctx context.Context, name string) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			unlock, err := s.lock(ctx, name)
			if err != nil {
				return err
			}
			return unlock(ctx)
		}
		return s
	}
}
