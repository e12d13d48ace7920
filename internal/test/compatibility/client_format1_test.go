package compatibility_test

import (
	"context"
	"errors"
	"io"
	"log"
	"net/rpc"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/quorumlock/redlock/multilock"
	"github.com/quorumlock/redlock/redlock"
)

// The client_*_test.go files make up the client program, which tests control with net/rpc over standard input and
// output. The program is compiled inside old releases, so each file may use only the packages and API of the release
// that wrote the format in its name.

const (
	// clientEnv makes the test binary a client.
	clientEnv = "REDLOCK_TEST_COMPATIBILITY_CLIENT"
	// hangTimeout is long enough that only a hang exceeds it.
	hangTimeout = time.Minute
	// stallAllowance is how long an overloaded machine may delay replies. It is much shorter than a quarantine.
	stallAllowance = 3 * time.Second
)

func TestMain(m *testing.M) {
	logging.Disable() // go-redis reports each server that lacks one of its newer commands.
	if os.Getenv(clientEnv) == "" {
		os.Exit(m.Run())
	}
	if err := rpc.Register(&Client{handles: map[string]handle{}}); err != nil {
		log.Fatal(err)
	}
	rpc.ServeConn(pipes{os.Stdin, os.Stdout})
}

// pipes combines a reader and a writer into a connection.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// Nothing is the argument or result of a call that has none.
type Nothing struct{}

// Settings configure how a client opens its nodes.
type Settings struct {
	URLs []string
	// MaxTTL is the argument of WithMaxTTL, or 0 for the default. All other options have their defaults.
	MaxTTL time.Duration
}

// Request asks for a lock.
type Request struct {
	Name string
	// Wait selects Lock instead of TryLock.
	Wait bool
	// Permits is the size of a semaphore.
	Permits int
	// Duration is the length of a lease, a TTL or a MinHold.
	Duration time.Duration
	// Value identifies the lock to resume.
	Value string
}

// Grant is the reply to a Request. For a multi-lock, it describes the first lock.
type Grant struct {
	// Refused is true if the lock is already held. The other fields are then zero.
	Refused bool
	Value   string
	Token   uint64
}

// lockers is one Locker, or one for each group.
type lockers interface {
	For(name string) *redlock.Locker
	Set(names ...string) *multilock.Set
	Bootstrap(ctx context.Context) error
}

type singleLocker struct{ *redlock.Locker }

func (s singleLocker) For(string) *redlock.Locker { return s.Locker }

func (s singleLocker) Set(names ...string) *multilock.Set { return multilock.New(s.Locker, names...) }

// handle is a held lock, a held multi-lock or a leadership term.
type handle interface {
	Extend(ctx context.Context) error
	Unlock(ctx context.Context) error
}

// multiLockHandle adapts a multi-lock to handle. The release of format 1 can extend only single locks.
type multiLockHandle struct{ *multilock.Lock }

func (s multiLockHandle) Extend(ctx context.Context) error {
	for _, lock := range s.Locks() {
		if err := lock.Extend(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Client has the methods that a test can call. Each kind of lock is a method that takes a Request.
type Client struct {
	lockers  lockers
	handoffs atomic.Int64

	mu sync.Mutex
	// handles maps Request.Name to the lock that the client acquired.
	handles map[string]handle
}

func (c *Client) Open(s Settings, _ *Nothing) error {
	locker, err := redlock.Open(s.URLs, c.options(s)...)
	c.lockers = singleLocker{locker}
	return err
}

func (c *Client) options(s Settings) []redlock.Option {
	options := []redlock.Option{redlock.WithObserver(func(_ context.Context, event redlock.Event) {
		if event.Kind == redlock.AcquireEnded && event.Handed {
			c.handoffs.Add(1)
		}
	})}
	if s.MaxTTL > 0 {
		options = append(options, redlock.WithMaxTTL(s.MaxTTL))
	}
	return options
}

func (c *Client) Bootstrap(Nothing, *Nothing) error { return retryOnNoQuorum(c.lockers.Bootstrap) }

// Handoffs returns the number of locks that this client received directly from their previous holder.
func (c *Client) Handoffs(_ Nothing, count *int64) error {
	*count = c.handoffs.Load()
	return nil
}

// holderMeta is the Meta text of the kind Exclusive.
const holderMeta = "host 7, job 42"

func (c *Client) Exclusive(r Request, g *Grant) error { return c.lock(r, g, redlock.Meta(holderMeta)) }

func (c *Client) Fair(r Request, g *Grant) error { return c.lock(r, g, redlock.Fair()) }

func (c *Client) Lease(r Request, g *Grant) error { return c.lock(r, g, redlock.Lease(r.Duration)) }

func (c *Client) Reentrant(r Request, g *Grant) error { return c.lock(r, g, redlock.Reentrant()) }

func (c *Client) Shared(r Request, g *Grant) error {
	return c.acquireOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		if r.Wait {
			return c.lockers.For(r.Name).RLock(ctx, r.Name)
		}
		return c.lockers.For(r.Name).TryRLock(ctx, r.Name)
	})
}

// Downgraded acquires the exclusive lock, and turns it into a shared one.
func (c *Client) Downgraded(r Request, g *Grant) error {
	if err := c.lock(r, g); err != nil || g.Refused {
		return err
	}
	lock := c.handle(r.Name).(*redlock.Lock)
	err := retryOnNoQuorum(lock.Downgrade)
	*g = grantOf(lock)
	return err
}

func (c *Client) Permit(r Request, g *Grant) error { return c.permit(r, g) }

func (c *Client) FairPermit(r Request, g *Grant) error { return c.permit(r, g, redlock.Fair()) }

func (c *Client) permit(r Request, g *Grant, options ...redlock.LockOption) error {
	semaphore := c.lockers.For(r.Name).Semaphore(r.Name, r.Permits)
	return c.acquireOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		if r.Wait {
			return semaphore.Acquire(ctx, options...)
		}
		return semaphore.TryAcquire(ctx, options...)
	})
}

// MultiLock acquires the named lock together with a second lock.
func (c *Client) MultiLock(r Request, g *Grant) error {
	return c.acquireMulti(r, g, c.lockers.Set(r.Name, r.Name+"-second"))
}

func (c *Client) Resume(r Request, g *Grant) error {
	return c.acquireOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		return c.lockers.For(r.Name).Resume(ctx, r.Name, r.Value)
	})
}

func (c *Client) Detach(name string, value *string) (err error) {
	*value, err = c.handle(name).(*redlock.Lock).Detach()
	return err
}

func (c *Client) Extend(name string, _ *Nothing) error { return retryOnNoQuorum(c.handle(name).Extend) }

func (c *Client) Unlock(name string, _ *Nothing) error {
	err := c.handle(name).Unlock(context.Background())
	if errors.Is(err, redlock.ErrNoQuorum) {
		return nil // The Locker retries the release, and the next acquisition proves that it arrived.
	}
	return err
}

func (c *Client) lock(r Request, g *Grant, options ...redlock.LockOption) error {
	return c.acquireOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		if r.Wait {
			return c.lockers.For(r.Name).Lock(ctx, r.Name, options...)
		}
		return c.lockers.For(r.Name).TryLock(ctx, r.Name, options...)
	})
}

func (c *Client) acquireOne(r Request, g *Grant, acquire func(context.Context) (*redlock.Lock, error)) error {
	return c.acquireAndStore(r, g, func(ctx context.Context) (handle, Grant, error) {
		lock, err := acquire(ctx)
		if err != nil {
			return nil, Grant{}, err
		}
		return lock, grantOf(lock), nil
	})
}

func (c *Client) acquireMulti(r Request, g *Grant, set *multilock.Set) error {
	acquire := set.TryLock
	if r.Wait {
		acquire = set.Lock
	}
	return c.acquireAndStore(r, g, func(ctx context.Context) (handle, Grant, error) {
		locks, err := acquire(ctx)
		if err != nil {
			return nil, Grant{}, err
		}
		return multiLockHandle{locks}, grantOf(locks.Locks()[0]), nil
	})
}

// acquireAndStore calls acquire, stores the handle under r.Name, and writes the reply to g.
func (c *Client) acquireAndStore(r Request, g *Grant, acquire func(context.Context) (handle, Grant, error)) error {
	var held handle
	err := retryOnNoQuorum(func(ctx context.Context) (err error) {
		held, *g, err = acquire(ctx)
		return err
	})
	if errors.Is(err, redlock.ErrHeld) && !r.Wait {
		g.Refused = true
		return nil
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handles[r.Name] = held
	return nil
}

func (c *Client) handle(name string) handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handles[name]
}

func grantOf(lock *redlock.Lock) Grant {
	return Grant{Value: lock.Value(), Token: lock.Token()}
}

// retryOnNoQuorum retries a call that fails with ErrNoQuorum, for up to stallAllowance. The default node timeout of the
// releases is only 250 ms.
func retryOnNoQuorum(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	began := time.Now()
	for {
		err := call(ctx)
		if !errors.Is(err, redlock.ErrNoQuorum) || time.Since(began) > stallAllowance {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
