package goredis

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/quorumlock/redlock/internal/redis/goredis/background"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// credentialsRefreshInterval is how often a credentials provider is polled, if it does not announce changes.
const credentialsRefreshInterval = time.Minute

var errProviderPending = errors.New("the client's credentials provider has not returned yet")

// credentials tracks the user name and password from the application's credentials provider, which may change them at
// any time. go-redis logs in again only when a connection returns to its pool, and a dedicatedConn stays out of the
// pool. So a dedicatedConn checks for new credentials before each batch.
//
// The provider may be slow, so it is only called in the background. A new connection waits for that call for a
// short time, and then logs in with the credentials that were delivered last.
type credentials struct {
	// provider returns the present credentials. It is nil if stream is set.
	provider func(context.Context) (user, password string, err error)
	// stream announces each change of the credentials. It is nil if provider is set.
	stream auth.StreamingCredentialsProvider
	// call asks provider, or subscribes to stream.
	call        background.Task
	nodeTimeout time.Duration
	// everFetched says that a connection has asked for credentials.
	everFetched atomic.Bool
	// version rises with each change of the user name or password.
	version atomic.Uint64
	// refused says that the server has refused a login, and that no batch has succeeded since.
	refused atomic.Bool

	// mu guards the fields below.
	mu             sync.Mutex
	user, password string
	// delivered says that user and password have come from the provider, even if they are empty.
	delivered bool
	// deliveredSinceRefusal says that the provider has delivered credentials since refused was set.
	deliveredSinceRefusal bool
	// fetchedAt is when the credentials were last delivered or asked for.
	fetchedAt time.Time
	// callErr is the error of the last call that has ended.
	callErr error
	// unsubscribe ends the subscription to stream. It is nil while there is none.
	unsubscribe auth.UnsubscribeFunc
}

// newCredentials returns nil if the options have no credentials provider. untilClosed ends when the client is closed.
func newCredentials(untilClosed context.Context, options *redis.Options, nodeTimeout time.Duration) *credentials {
	c := &credentials{nodeTimeout: nodeTimeout}
	c.call = background.Task{UntilClosed: untilClosed, Step: c.askProvider}
	switch {
	case options.StreamingCredentialsProvider != nil:
		c.stream = options.StreamingCredentialsProvider
		c.call.Step = c.subscribeOnce
	case options.CredentialsProviderContext != nil:
		c.provider = options.CredentialsProviderContext
	case options.CredentialsProvider != nil:
		c.provider = func(context.Context) (string, string, error) {
			user, password := options.CredentialsProvider()
			return user, password, nil
		}
	default:
		return nil
	}
	return c
}

// fetch returns the credentials for a new connection.
func (c *credentials) fetch(ctx context.Context) (user, password string, err error) {
	// A context with this timeout would get no timer if ctx is a roundTripLimit, whose deadline seems to be earlier.
	timeout := time.NewTimer(c.timeToWait(ctx))
	defer timeout.Stop()
	callEnded := false
	select {
	case <-c.call.Start():
		callEnded = true
	case <-timeout.C:
	case <-ctx.Done():
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	// The provider's error is quoted and not wrapped. Its timeout or certificate would be taken for the node's.
	switch {
	case callEnded && c.callErr != nil:
		return "", "", fmt.Errorf("the client's credentials provider failed: %v", c.callErr)
	case c.delivered:
		return c.user, c.password, nil
	}
	return "", "", c.pendingErrorLocked()
}

// pendingErrorLocked returns the error for a connection that lacks credentials while the provider is at work.
func (c *credentials) pendingErrorLocked() error {
	if c.callErr != nil {
		return fmt.Errorf("%w, and the previous call failed: %v", errProviderPending, c.callErr)
	}
	return errProviderPending
}

// timeToWait returns how long a new connection waits for the provider. The wait must end before the transport gives
// up, which would blame the node. For a request that is after one node timeout. But the first connection is made by
// the check of a new Locker, which waits until the deadline of ctx.
func (c *credentials) timeToWait(ctx context.Context) time.Duration {
	margin := c.nodeTimeout / 2
	isFirst := !c.everFetched.Swap(true)
	if deadline, ok := overallDeadline(ctx); ok && isFirst {
		return max(time.Until(deadline)-margin, margin)
	}
	return margin
}

// recordRefusal notes that the server has refused a login. If the provider is about to replace the credentials, it
// returns the error to report instead of the server's. Otherwise it returns nil.
//
// Each new connection calls the provider, so a slow one is at work at every refusal. That excuses refusals only until
// its next delivery, or a wrong password would never be reported.
func (c *credentials) recordRefusal() (excuse error) {
	providerIsAtWork := c.call.IsRunning()
	c.mu.Lock()
	defer c.mu.Unlock()
	if wasRefused := c.refused.Swap(true); !wasRefused {
		c.deliveredSinceRefusal = false
	}
	if providerIsAtWork && !c.deliveredSinceRefusal {
		return c.pendingErrorLocked()
	}
	return nil
}

// current returns the credentials that were delivered last.
func (c *credentials) current() (user, password string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.user, c.password
}

// askProvider calls the provider. After an error the known credentials stay in use on open connections.
func (c *credentials) askProvider(ctx context.Context) {
	user, password, err := c.provider(ctx)
	if err == nil {
		c.setUserAndPassword(user, password)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.callErr = err
	c.fetchedAt = time.Now()
}

// subscribeOnce subscribes to the stream, unless that has been done.
func (c *credentials) subscribeOnce(ctx context.Context) {
	c.mu.Lock()
	subscribed := c.unsubscribe != nil
	c.mu.Unlock()
	if subscribed {
		return
	}
	versionBefore := c.version.Load()
	initial, unsubscribe, err := userclient.Subscribe(ctx, c.stream, c)
	c.mu.Lock()
	c.callErr = err
	if err == nil {
		c.unsubscribe = unsubscribe
		// The stream may have announced a change already, which is newer than the initial credentials.
		if c.version.Load() == versionBefore {
			c.setUserAndPasswordLocked(initial.BasicAuth())
		}
	}
	c.mu.Unlock()
	if c.call.UntilClosed.Err() != nil {
		c.close() // The client was closed before there was a subscription to end.
	}
}

// OnNext receives new credentials from the stream.
func (c *credentials) OnNext(next auth.Credentials) { c.setUserAndPassword(next.BasicAuth()) }

// OnError ignores an error of the stream. The known credentials are good until the server refuses them.
func (c *credentials) OnError(error) {}

func (c *credentials) setUserAndPassword(user, password string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setUserAndPasswordLocked(user, password)
}

func (c *credentials) setUserAndPasswordLocked(user, password string) {
	c.delivered = true
	c.deliveredSinceRefusal = true
	c.fetchedAt = time.Now()
	if user != c.user || password != c.password {
		c.user = user
		c.password = password
		c.version.Add(1)
	}
}

// latestVersion returns the version of the known credentials. If they are old, it also asks the
// provider for new ones, without waiting for them.
func (c *credentials) latestVersion() uint64 {
	if c.provider != nil {
		c.mu.Lock()
		isOld := c.delivered && time.Since(c.fetchedAt) > credentialsRefreshInterval
		c.mu.Unlock()
		if isOld {
			c.call.Start()
		}
	}
	return c.version.Load()
}

// close ends the subscription to the stream, if there is one.
func (c *credentials) close() {
	c.mu.Lock()
	unsubscribe := c.unsubscribe
	c.unsubscribe = nil
	c.mu.Unlock()
	if unsubscribe != nil {
		_ = unsubscribe()
	}
}
