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
	"github.com/quorumlock/redlock/internal/test/slowtest"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// fakeProvider supplies credentials for the user "app", either as a stream (like Entra ID) or on request.
type fakeProvider struct {
	mu        sync.Mutex
	password  string
	listeners sync.Map
}

func (p *fakeProvider) current() (user, password string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return "app", p.password
}

func (p *fakeProvider) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.listeners.Store(l, true)
	unsubscribe := func() error {
		p.listeners.Delete(l)
		return nil
	}
	return auth.NewBasicCredentials(p.current()), unsubscribe, nil
}

func (p *fakeProvider) setPassword(password string) {
	p.mu.Lock()
	p.password = password
	p.mu.Unlock()
	for l := range p.listeners.Range {
		l.(auth.CredentialsListener).OnNext(auth.NewBasicCredentials(p.current()))
	}
}

// After a password change, an open connection must authenticate again. Redis itself would keep the connection, but
// managed services may close it when its credentials expire.
func TestNewPasswordReachesTheConnection(t *testing.T) {
	t.Parallel()
	p := new(fakeProvider)
	for _, options := range []*redis.Options{{StreamingCredentialsProvider: p}, {CredentialsProvider: p.current}} {
		p.setPassword("one")
		server := testnode.New(t, testnode.Processes(), testnode.Args("--requirepass", "secret"))
		admin := func(words ...any) any {
			result, err := server.Client().Do(t.Context(), words...).Result()
			require.Equal(t, fmt.Sprint(words...), err, nil)
			return result
		}
		admin("ACL", "SETUSER", "app", "on", ">one", ">two", "~*", "&*", "+@all")
		options.Addr = server.Addr()
		appClient := redis.NewClient(options)
		defer appClient.Close()
		client := New(appClient, time.Minute, 0).(*ownConnectionsClient)
		conn := client.Connect()
		ping := func() { require.NoError(t, conn.Do(t.Context(), [][]any{{"ping"}}, make([]wire.Result, 1))) }
		ping()
		ping()

		admin("CONFIG", "RESETSTAT")
		admin("ACL", "SETUSER", "app", "<one")
		p.setPassword("two")
		client.credentials.mu.Lock()
		client.credentials.fetchedAt = client.credentials.fetchedAt.Add(-credentialsRefreshInterval)
		client.credentials.mu.Unlock()
		deadline := time.Now().Add(time.Minute)
		for !strings.Contains(fmt.Sprint(admin("INFO", "commandstats")), "cmdstat_auth:calls=1,") {
			require.Equal(t, "the connection authenticates with the new password in time", time.Now().Before(deadline), true)
			ping()
		}
		conn.Close(keepForReuse)
		client.Close()
		for range p.listeners.Range {
			t.Error("a credentials subscription has leaked")
		}
	}
}

// overtakingStream announces new credentials before Subscribe has returned the old ones.
type overtakingStream struct{}

func (overtakingStream) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	l.OnNext(auth.NewBasicCredentials("app", "new"))
	return auth.NewBasicCredentials("app", "old"), func() error { return nil }, nil
}

// The provider pushes the password "new" before its Subscribe method returns the initial password "old".
func TestInitialCredentialsDoNotReplaceNewerOnes(t *testing.T) {
	c := newCredentials(t.Context(), &redis.Options{StreamingCredentialsProvider: overtakingStream{}}, time.Minute)
	_, password, err := c.fetch(t.Context())
	require.NoError(t, err)
	require.Equal(t, "password", password, "new")
}

// Each new connection calls the provider, so a slow provider is always pending when the server rejects the credentials.
// The error may blame the pending call at first, but must then report the real cause.
func TestSlowProviderDoesNotHideARefusal(t *testing.T) {
	slowtest.SkipUnlessEnabledOrRace(t)
	t.Parallel()
	server := testnode.New(t, testnode.Processes(), testnode.Args("--requirepass", "right"))
	answers := make(chan func() (string, error))
	client := newAdapter(t, redis.NewClient(&redis.Options{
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
	finishProviderCall := func(password string, err error) {
		callEnded := credentials.call.Start()
		answers <- func() (string, error) { return password, err }
		<-callEnded
	}
	assertPingError := func(phrase string) {
		t.Helper()
		conn := client.Connect()
		defer conn.Close(discardConn)
		if _, err := send(t, conn, "ping"); !strings.Contains(fmt.Sprint(err), phrase) {
			t.Errorf("got %v, want %q", err, phrase)
		}
	}
	finishProviderCall("expired", nil)
	assertPingError("has not returned yet")
	finishProviderCall("", errors.New("no token"))
	assertPingError("failed: no token")
	finishProviderCall("wrong", nil)
	assertPingError("WRONGPASS")

	// After a successful authentication, the next rejection may again be due to outdated credentials.
	finishProviderCall("right", nil)
	assertPingError("<nil>")
	require.Equal(t, "rotation", server.Client().ConfigSet(t.Context(), "requirepass", "newer").Err(), nil)
	assertPingError("has not returned yet")
}
