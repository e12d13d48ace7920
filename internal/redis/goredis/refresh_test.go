package goredis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/test/require"
)

func (p *fakeProvider) subscriptions() int {
	count := 0
	for range p.listeners.Range {
		count++
	}
	return count
}

func TestCredentialsStreamHasOneSubscriptionAndNoneAfterDropIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(fakeProvider)
		options := newScriptedServer().options()
		options.StreamingCredentialsProvider = p
		client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		for range 2 {
			mustConnect(t, client).Close(discardConn)
			mustConnect(t, client).Close(discardConn)
			require.Equal(t, "subscriptions in use", p.subscriptions(), 1)
			client.DropIdle()
			require.Equal(t, "subscriptions after DropIdle", p.subscriptions(), 0)
		}
	})
}

func TestConnectionLogsInOnceForEachChangeOfCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newScriptedServer()
		options := server.options()
		options.CredentialsProvider = func() (string, string) { return "app", "one" }
		client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
		_, _, _ = client.credentials.fetch(t.Context())
		conn := mustConnect(t, client)
		for _, change := range []struct{ user, password, wantLogin string }{
			{"app", "one", ""},
			{"app", "two", "auth app two"},
			{"app", "two", ""},
			{"other", "two", "auth other two"},
			{"", "two", "auth two"},
		} {
			client.credentials.setUserAndPassword(change.user, change.password)
			exchange := startGets(t, conn, "a")
			if change.wantLogin != "" {
				require.Equal(t, "login", server.takeCommands(), change.wantLogin)
				server.reply("+OK")
			}
			require.Equal(t, "written", server.takeCommands(), "get a")
			server.reply(":1")
			require.Equal(t, "result", exchange.waitForResults(), "1")
		}
	})
}

func TestProviderIsAskedOnceAMinuteEvenIfItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		options := &redis.Options{CredentialsProviderContext: func(context.Context) (string, string, error) {
			if calls.Add(1) > 1 {
				return "", "", errors.New("no token")
			}
			return "app", "one", nil
		}}
		c := newCredentials(t.Context(), options, time.Second)
		callsAfter := func(pause time.Duration) int32 {
			time.Sleep(pause)
			c.latestVersion()
			synctest.Wait()
			return calls.Load()
		}
		require.Equal(t, "calls before a connection needs one", callsAfter(time.Hour), 0)
		_, _, _ = c.fetch(t.Context())
		require.Equal(t, "calls within a minute", callsAfter(59*time.Second), 1)
		require.Equal(t, "calls after a minute", callsAfter(2*time.Second), 2)
		require.Equal(t, "calls soon after the failure", callsAfter(59*time.Second), 2)
		_, password := c.current()
		require.Equal(t, "the password of open connections", password, "one")
		_, _, err := c.fetch(t.Context())
		require.Equal(t, "a new connection", fmt.Sprint(err), "the client's credentials provider failed: no token")
	})
}

// The provider hangs. A connection waits 1 s for it, which is half the node timeout. The first connection may wait
// longer, until 1 s before its deadline.
func TestOnlyTheFirstConnectionWaitsLongForTheProvider(t *testing.T) {
	for deadline, wantFirstWait := range map[time.Duration]time.Duration{
		0: time.Second, time.Millisecond: time.Second, 9 * time.Second: 8 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			options := &redis.Options{CredentialsProviderContext: func(ctx context.Context) (string, string, error) {
				<-ctx.Done()
				return "", "", ctx.Err()
			}}
			c := newCredentials(t.Context(), options, 2*time.Second)
			for _, wantWait := range []time.Duration{wantFirstWait, time.Second} {
				began := time.Now()
				ctx := t.Context()
				if deadline > 0 {
					ctx = driver.WithPassiveDeadline(ctx, began.Add(deadline))
				}
				_, _, err := c.fetch(ctx)
				require.Equal(t, "error", err, errProviderPending)
				require.Equal(t, "time waited", time.Since(began), wantWait)
			}
		})
	}
}

// The transport would treat the server's error as a wrong password, which is permanent.
func TestAuthErrorIsHiddenWhileTheProviderIsPending(t *testing.T) {
	for reply, isHidden := range map[string]bool{"NOAUTH log in": true, "OOM full": false} {
		synctest.Test(t, func(t *testing.T) {
			server := newScriptedServer()
			options := server.options()
			options.CredentialsProviderContext = func(ctx context.Context) (string, string, error) {
				<-ctx.Done()
				return "", "", ctx.Err()
			}
			client := newAdapter(t, redis.NewClient(options), time.Second).(*ownConnectionsClient)
			client.credentials.setUserAndPassword("", "")
			exchange := startGets(t, mustConnect(t, client), "a")
			server.reply("-" + reply)
			require.Equal(t, reply+" is among the results", strings.Contains(exchange.waitForResults(), reply), !isHidden)
			require.Equal(t, reply+" is the error", nodeerror.ServerReplied(exchange.err), !isHidden)
		})
	}
}

// failingStream counts Subscribe calls, and fails the first one.
type failingStream struct {
	fakeProvider
	calls atomic.Int32
}

func (s *failingStream) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	if s.calls.Add(1) == 1 {
		return nil, nil, errors.New("no token")
	}
	return s.fakeProvider.Subscribe(l)
}

// Only the provider's first Subscribe call fails. The second fetch subscribes again, and the third reuses that
// subscription.
func TestSubscriptionToCredentialsIsRepeatedOnlyAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stream := new(failingStream)
		c := newCredentials(t.Context(), &redis.Options{StreamingCredentialsProvider: stream}, time.Second)
		for _, wantErr := range []string{"the client's credentials provider failed: no token", "<nil>", "<nil>"} {
			_, _, err := c.fetch(t.Context())
			require.Equal(t, "error", fmt.Sprint(err), wantErr)
		}
		require.Equal(t, "subscriptions", stream.calls.Load(), 2)
	})
}
