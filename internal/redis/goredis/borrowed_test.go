package goredis

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// newUnreachableFailoverClient returns a client whose dials are counted and always fail.
func newUnreachableFailoverClient(dials *atomic.Int32) *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "m",
		SentinelAddrs: []string{"127.0.0.1:1"},
		MaxRetries:    -1,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			return nil, errors.New("there is no network in this test")
		},
	})
}

// The application replaces the client inside its wrapper. The dial that gets past an unresponsive Sentinel must use the
// new client.
func TestSentinelRecoveryUsesTheCurrentClientOfAWrapper(t *testing.T) {
	t.Parallel()
	var dialsOfClosed, dialsOfCurrent atomic.Int32
	wrapper := &struct{ *redis.Client }{newUnreachableFailoverClient(&dialsOfClosed)}
	borrowed := newBorrowedClient(wrapper, time.Second, 0)
	defer borrowed.Close()
	_ = wrapper.Close()
	wrapper.Client = newUnreachableFailoverClient(&dialsOfCurrent)
	defer wrapper.Close()

	borrowed.leaveSilentSentinel(t.Context(), time.Second)
	if dialsOfClosed.Load() > 0 || dialsOfCurrent.Load() == 0 {
		t.Errorf("the closed client has dialled %d times, and the current one %d times", dialsOfClosed.Load(), dialsOfCurrent.Load())
	}
}
