package broadcast_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/broadcast"
	"github.com/quorumlock/redlock/internal/locker/errs"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/require"
)

func scanRequest(int) protocol.Request { return protocol.Scan{}.Request() }

// blockingCalls lists the methods that wait for the nodes or for time to pass.
var blockingCalls = map[string]func(context.Context, *broadcast.Group) error{
	"Gather": func(ctx context.Context, g *broadcast.Group) error {
		_, err := g.Gather(ctx, protocol.Request{})
		return err
	},
	"GatherPages": func(ctx context.Context, g *broadcast.Group) error {
		_, err := g.GatherPages(ctx, scanRequest)
		return err
	},
	"Sleep": func(ctx context.Context, g *broadcast.Group) error { return g.Sleep(ctx, time.Hour) },
}

func TestBlockingCallsStopOnCancelOrCloseAndThenSendNothing(t *testing.T) {
	for name, wait := range blockingCalls {
		for _, cause := range []error{context.Canceled, errs.ErrClosed} {
			synctest.Test(t, func(t *testing.T) {
				sent := 0
				group := groupOf(3, func(int, protocol.Request, func(protocol.Reply)) { sent++ })
				closing := make(chan struct{})
				group.Closing = closing
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if cause == errs.ErrClosed {
					time.AfterFunc(time.Second, func() { close(closing) })
				} else {
					time.AfterFunc(time.Second, cancel)
				}
				began := time.Now()
				during := wait(ctx, group)
				sent = 0
				after := wait(ctx, group)
				if !errors.Is(during, cause) || !errors.Is(after, cause) || sent != 0 || time.Since(began) != time.Second {
					t.Errorf("%s: %v, then %v with %d requests, after %v; want %v", name, during, after, sent, time.Since(began), cause)
				}
			})
		}
	}
}

// A select would choose at random, so one attempt would prove nothing.
func TestSignalWinsOverATimeoutThatHasFired(t *testing.T) {
	signal := make(chan struct{})
	close(signal)
	timeout := make(chan time.Time)
	close(timeout)
	group := groupOf(1, nil)
	for range 50 {
		require.Equal(t, "with the signal", group.AwaitUntil(t.Context(), signal, timeout), nil)
	}
	require.Equal(t, "without the signal", group.AwaitUntil(t.Context(), nil, timeout), errs.ErrWaitOver)
}

func TestNodeMayDropAGatherOnlyAfterCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mayDrop <-chan struct{}
	group := groupOf(3, func(_ int, req protocol.Request, done func(protocol.Reply)) {
		mayDrop = req.Decided
		done(granted)
	})
	_, err := group.Gather(ctx, protocol.Request{})
	require.NoError(t, err)
	require.Equal(t, "after the decision", isClosed(mayDrop), false)
	cancel()
	require.Equal(t, "after cancellation", isClosed(mayDrop), true)
}

// pageAfter returns the page after the request's cursor. The listing has three pages, with the keys a, ab and abb.
func pageAfter(req protocol.Request) protocol.Reply {
	reply := granted
	reply.Key = "a"
	if cursor := protocol.ParametersOf[protocol.Scan](&req).Cursor; cursor != "" {
		reply.Key = cursor + "b"
	}
	reply.Keys = []string{reply.Key}
	if reply.Key != "abb" {
		reply.State = protocol.StateMore
	}
	return reply
}

// The node returns the keys a, ab and abb on successive pages.
func TestGatherPagesJoinsAllPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := groupOf(1, func(_ int, req protocol.Request, done func(protocol.Reply)) {
			require.Equal(t, "a page waits out a stall", req.StallTimeout.Lasts(), true)
			done(pageAfter(req))
		})
		tally, err := group.GatherPages(t.Context(), scanRequest)
		if err != nil {
			t.Fatal(err)
		}
		require.Equal(t, "keys", fmt.Sprint(tally.Replies[0].Keys), "[a ab abb]")
	})
}

func TestGatherPagesStopsAfterCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var requests []protocol.Request
	group := groupOf(1, func(_ int, req protocol.Request, done func(protocol.Reply)) {
		requests = append(requests, req)
		cancel()
		done(pageAfter(req))
	})
	_, _ = group.GatherPages(ctx, scanRequest) // The last reply and the cancellation coincide, so either may win.
	require.Equal(t, "requests", len(requests), 1)
	require.Equal(t, "the listing has ended", isClosed(requests[0].Decided), true)
}
