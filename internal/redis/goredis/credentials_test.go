package goredis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/redis/wire"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// provider gives the credentials of the user app, as a stream (as for Entra ID) or when asked.
type provider struct {
	mu        sync.Mutex
	password  string
	listeners sync.Map
}

func (p *provider) ask() (user, password string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return "app", p.password
}

func (p *provider) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.listeners.Store(l, true)
	return auth.NewBasicCredentials(p.ask()), func() error { p.listeners.Delete(l); return nil }, nil
}

func (p *provider) change(password string) {
	p.mu.Lock()
	p.password = password
	p.mu.Unlock()
	for l := range p.listeners.Range {
		l.(auth.CredentialsListener).OnNext(auth.NewBasicCredentials(p.ask()))
	}
}

// After a change of the password, a connection that is kept must log in again. Servers end
// connections whose login has expired.
func TestNewPasswordReachesTheConnection(t *testing.T) {
	t.Parallel()
	p := new(provider)
	for _, options := range []*redis.Options{{StreamingCredentialsProvider: p}, {CredentialsProvider: p.ask}} {
		p.change("one")
		server := testnode.New(t, testnode.Processes(), testnode.Args("--requirepass", "secret"))
		admin := func(words ...any) any {
			result, err := server.Client().Do(t.Context(), words...).Result()
			require.Equal(t, fmt.Sprint(words...), err, nil)
			return result
		}
		admin("ACL", "SETUSER", "app", "on", ">one", ">two", "~*", "&*", "+@all")
		options.Addr = server.Addr()
		program := redis.NewClient(options)
		defer program.Close()
		client := New(program, time.Minute, 0).(*ownConnectionsClient)
		conn := client.Connect()
		ping := func() { require.Equal(t, "ping", conn.Do(t.Context(), [][]any{{"ping"}}, make([]wire.Result, 1)), nil) }
		ping()
		ping()

		admin("CONFIG", "RESETSTAT")
		admin("ACL", "SETUSER", "app", "<one")
		p.change("two")
		client.credentials.mu.Lock()
		client.credentials.fetchedAt = client.credentials.fetchedAt.Add(-credentialsRefreshInterval)
		client.credentials.mu.Unlock()
		deadline := time.Now().Add(time.Minute)
		for !strings.Contains(fmt.Sprint(admin("INFO", "commandstats")), "cmdstat_auth:calls=1,") {
			require.Equal(t, "it logs in with the new password in time", time.Now().Before(deadline), true)
			ping()
		}
		conn.Close(true)
		client.Close()
		for range p.listeners.Range {
			t.Error("a subscription is left")
		}
	}
}

// overtakingStream announces new credentials before Subscribe has returned the old ones.
type overtakingStream struct{}

func (overtakingStream) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	l.OnNext(auth.NewBasicCredentials("app", "new"))
	return auth.NewBasicCredentials("app", "old"), func() error { return nil }, nil
}

func TestInitialCredentialsDoNotReplaceNewerOnes(t *testing.T) {
	c := newCredentials(t.Context(), &redis.Options{StreamingCredentialsProvider: overtakingStream{}}, time.Minute)
	_, password, err := c.fetch(t.Context())
	require.Equal(t, "error", err, nil)
	require.Equal(t, "password", password, "new")
}

// Each new connection calls the provider, so a slow one is always at work when the server refuses a login.
func TestSlowProviderDoesNotHideARefusal(t *testing.T) {
	t.Parallel()
	server := testnode.New(t, testnode.Processes(), testnode.Args("--requirepass", "right"))
	answers := make(chan func() (string, error))
	client := adapt(t, redis.NewClient(&redis.Options{
		Addr: server.Addr(),
		CredentialsProviderContext: func(ctx context.Context) (user, password string, err error) {
			select {
			case answer := <-answers:
				password, err = answer()
			case <-ctx.Done():
			}
			return "", password, err
		},
	}), time.Second)
	credentials := client.(*ownConnectionsClient).credentials
	answer := func(password string, err error) {
		callEnded := credentials.call.start()
		answers <- func() (string, error) { return password, err }
		<-callEnded
	}
	wantPing := func(phrase string) {
		t.Helper()
		conn := client.Connect()
		defer conn.Close(false)
		if _, err := send(t, conn, "ping"); !strings.Contains(fmt.Sprint(err), phrase) {
			t.Errorf("got %v, want %q", err, phrase)
		}
	}
	answer("expired", nil)
	wantPing("has not returned yet")
	answer("", errors.New("no token"))
	wantPing("failed: no token")
	answer("wrong", nil)
	wantPing("WRONGPASS")

	// After a login has worked, the next refusal may again be one of outdated credentials.
	answer("right", nil)
	wantPing("<nil>")
	require.Equal(t, "rotation", server.Client().ConfigSet(t.Context(), "requirepass", "newer").Err(), nil)
	wantPing("has not returned yet")
}
