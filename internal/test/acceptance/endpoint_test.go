package acceptance_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/test/endpointtest"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/redlock"
)

// Every kind of Locker leaves a replaced master that keeps its connections open. They share one failover, because each
// takes five seconds to notice it.
func TestLockersFollowTheirEndpoint(tt *testing.T) {
	tt.Parallel()
	slowtest.SkipUnlessEnabled(tt)
	takeServerSlot(tt)
	t := &fixture{T: tt}
	endpoint := endpointtest.Start(t)
	type wrapper struct{ *redis.Client }
	lockers := map[string]*redlock.Locker{}
	for mode, options := range map[string][]redlock.Option{
		"restart guard": nil,
		"no guard":      {redlock.WithoutRestartGuard()},
		"best effort":   {redlock.WithBestEffort()},
	} {
		options = append(options, redlock.WithNodeTimeout(nodeTimeout))
		lockers[mode] = t.mustOpen(redlock.NewUniversal(t.clientWithFullPool(endpoint), options...))
		inner := t.clientWithFullPool(endpoint)
		dialsBefore := endpoint.Dials()
		lockers[mode+", wrapped"] = t.mustOpen(redlock.NewUniversal(wrapper{inner}, options...))
		// The Locker confirms in the background that the inner client leads to the same master as the wrapper.
		require.Eventually(t, time.Minute, "a new connection", func() bool { return endpoint.Dials() > dialsBefore })
	}

	endpoint.Switch()

	for name, locker := range lockers {
		t.Run(name, func(t *testing.T) {
			endpointtest.RequireFollows(t, func(lockName string) bool {
				info, err := locker.Inspect(t.Context(), lockName)
				return err == nil && info.Held
			})
		})
	}
}

// clientWithFullPool returns a client with more idle connections than one attempt to connect can close.
func (t *fixture) clientWithFullPool(endpoint *endpointtest.Endpoint) *redis.Client {
	const poolSize = 20
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: endpoint.Dial, PoolSize: poolSize})
	t.closeOnCleanup(client)
	for range poolSize {
		conn := client.Conn()
		defer conn.Close()
		require.NoError(t, conn.Ping(t.ctx()).Err())
	}
	return client
}
