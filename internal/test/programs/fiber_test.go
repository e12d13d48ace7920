package programs_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"

	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
	"github.com/quorumlock/redlock/redlocktest"
)

// serve runs an app until the test ends, and returns its URL.
func serve(t *testing.T, app *fiber.App) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = app.Listener(listener) }()
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		require.NoError(t, app.Shutdown())
	})
	return "http://" + listener.Addr().String()
}

// Fiber overwrites the string from Params with the path of a later request. The wait queue of a lock outlives the
// request that created it, because some requests give up while others keep waiting. No key may be left behind.
func TestFiberHandlerLocksAPathParameter(t *testing.T) {
	fleet := redlocktest.New(t, 3, redlocktest.Piped())
	locker := fleet.Locker(t, redlock.WithNodeTimeout(time.Second))
	var served atomic.Int64
	app := fiber.New(fiber.Config{DisableStartupMessage: true})
	app.Get("/:id", func(c *fiber.Ctx) error {
		err := locker.Do(c.UserContext(), c.Params("id"), workFor(10*time.Millisecond), redlock.Wait(30*time.Millisecond))
		switch {
		case err == nil:
			served.Add(1)
		case !errors.Is(err, redlock.ErrHeld) && !errors.Is(err, redlock.ErrNoQuorum):
			t.Error(err)
		}
		return err
	})
	url := serve(t, app)

	ctx := timeoutCtx(t, time.Minute)
	var users sync.WaitGroup
	for user := range 12 {
		users.Go(func() {
			for i := user; served.Load() < 100 && ctx.Err() == nil; i++ {
				response, err := http.Get(fmt.Sprintf("%s/order-%d", url, i%3))
				if err != nil {
					t.Error(err)
					return
				}
				_ = response.Body.Close()
			}
		})
	}
	users.Wait()
	require.NoError(t, ctx.Err())
	require.NoError(t, locker.Shutdown(ctx))
	if keys := fleet.Keys("order-*"); len(keys) > 0 {
		t.Errorf("the nodes still have the keys %v", keys)
	}
}
