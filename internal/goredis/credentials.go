package goredis

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
)

// credentialsRefreshInterval is how often a credentials provider is polled, if it does not announce changes.
const credentialsRefreshInterval = time.Minute

// credentials tracks the user name and password from the program's credentials provider, which may change them at
// any time. go-redis logs in again only when a connection returns to its pool, and a dedicatedConn stays out of
// the pool. So a dedicatedConn checks for new credentials before each batch.
type credentials struct {
	// provider returns the present credentials. It is nil if stream is set.
	provider func(context.Context) (user, password string, err error)
	// stream announces each change of the credentials. It is nil if provider is set.
	stream auth.StreamingCredentialsProvider
	// version rises with each change of the user name or password.
	version atomic.Uint64

	// streamMu guards unsubscribe. It is separate from mu, because stream may call OnNext while it
	// is being subscribed to.
	streamMu sync.Mutex
	// unsubscribe ends the subscription to stream. It is nil while there is none.
	unsubscribe auth.UnsubscribeFunc

	// mu guards the fields below.
	mu             sync.Mutex
	user, password string
	// fetchedAt is when the credentials were last delivered or asked for.
	fetchedAt time.Time
	// refreshing says that a goroutine is asking the provider.
	refreshing bool
}

// newCredentials returns nil if the options have no credentials provider.
func newCredentials(options *redis.Options) *credentials {
	switch {
	case options.StreamingCredentialsProvider != nil:
		return &credentials{stream: options.StreamingCredentialsProvider}
	case options.CredentialsProviderContext != nil:
		return &credentials{provider: options.CredentialsProviderContext}
	case options.CredentialsProvider != nil:
		return &credentials{provider: func(context.Context) (string, string, error) {
			user, password := options.CredentialsProvider()
			return user, password, nil
		}}
	}
	return nil
}

// fetch returns up-to-date credentials for a new connection.
func (c *credentials) fetch(ctx context.Context) (user, password string, err error) {
	if c.stream != nil {
		err = c.subscribeOnce()
	} else {
		err = c.askProvider(ctx)
	}
	if err != nil {
		return "", "", err
	}
	user, password = c.current()
	return user, password, nil
}

// current returns the credentials that were delivered last.
func (c *credentials) current() (user, password string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.user, c.password
}

func (c *credentials) askProvider(ctx context.Context) error {
	user, password, err := c.provider(ctx)
	if err == nil {
		c.setUserAndPassword(user, password)
	}
	return err
}

// subscribeOnce subscribes to the stream, unless that has been done.
func (c *credentials) subscribeOnce() error {
	c.streamMu.Lock()
	defer c.streamMu.Unlock()
	if c.unsubscribe != nil {
		return nil
	}
	initial, unsubscribe, err := c.stream.Subscribe(c)
	if err != nil {
		return err
	}
	c.unsubscribe = unsubscribe
	c.OnNext(initial)
	return nil
}

// OnNext receives new credentials from the stream.
func (c *credentials) OnNext(next auth.Credentials) { c.setUserAndPassword(next.BasicAuth()) }

// OnError ignores an error of the stream. The known credentials are good until the server refuses them.
func (c *credentials) OnError(error) {}

func (c *credentials) setUserAndPassword(user, password string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetchedAt = time.Now()
	if user != c.user || password != c.password {
		c.user = user
		c.password = password
		c.version.Add(1)
	}
}

// latestVersion returns the version of the known credentials. If they are old, it also asks the
// provider for new ones. That happens in the background, because the provider may be slow.
func (c *credentials) latestVersion() uint64 {
	if c.provider != nil {
		c.mu.Lock()
		if !c.refreshing && !c.fetchedAt.IsZero() && time.Since(c.fetchedAt) > credentialsRefreshInterval {
			c.refreshing = true
			go c.refresh()
		}
		c.mu.Unlock()
	}
	return c.version.Load()
}

func (c *credentials) refresh() {
	ctx, cancel := context.WithTimeout(context.Background(), credentialsRefreshInterval)
	defer cancel()
	_ = c.askProvider(ctx) // After an error the known credentials stay in use until the next refresh.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshing = false
	c.fetchedAt = time.Now()
}

func (c *credentials) close() {
	c.streamMu.Lock()
	defer c.streamMu.Unlock()
	if c.unsubscribe != nil {
		_ = c.unsubscribe()
		c.unsubscribe = nil
	}
}
