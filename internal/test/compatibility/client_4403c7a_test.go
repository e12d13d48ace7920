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

// The files client_COMMIT_test.go are the client program, which a test commands with net/rpc on its standard input
// and output. Each release compiles its own file and those of earlier releases. So a file uses only the API of the
// release in its name, and no file that is compiled later.

const (
	// clientEnv makes the test binary a client.
	clientEnv = "REDLOCK_COMPATIBILITY_CLIENT"
	// callTimeout is only there to catch a hang.
	callTimeout = time.Minute
	// stallAllowance is for how long a busy machine may keep the nodes from answering. It is far below a quarantine.
	stallAllowance = 3 * time.Second
)

func TestMain(m *testing.M) {
	logging.Disable() // go-redis reports each server that lacks one of its newer commands.
	if os.Getenv(clientEnv) == "" {
		os.Exit(m.Run())
	}
	if err := rpc.Register(&Client{holdings: map[string]holding{}}); err != nil {
		log.Fatal(err)
	}
	rpc.ServeConn(pipes{os.Stdin, os.Stdout})
}

// pipes joins two directions into a connection.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// Nothing is the argument or result of a call that has none.
type Nothing struct{}

// Settings say how a client opens its nodes.
type Settings struct {
	URLs []string
	// MaxTTL is the argument of WithMaxTTL, or 0 for the default. All other options have their defaults.
	MaxTTL time.Duration
}

// Request asks for a lock.
type Request struct {
	Name string
	// Wait is false for a try.
	Wait bool
	// Permits is the size of a semaphore.
	Permits int
	// Duration is the length of a lease, a TTL or a MinHold.
	Duration time.Duration
	// Value is that of the lock to resume.
	Value string
}

// Grant is the answer to a Request. Of a set, it describes the first lock.
type Grant struct {
	// Refused is true if somebody else has the lock. The other fields are then zero.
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

// holding is a lock, a set or a term of office.
type holding interface {
	Extend(ctx context.Context) error
	Unlock(ctx context.Context) error
}

// heldSet makes a set a holding. The first release extends only single locks.
type heldSet struct{ *multilock.Lock }

func (s heldSet) Extend(ctx context.Context) error {
	for _, lock := range s.Locks() {
		if err := lock.Extend(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Client has the methods that a test can call. Each kind of lock is a method that takes a Request.
type Client struct {
	lockers   lockers
	handOvers atomic.Int64

	mu sync.Mutex
	// holdings has what the client holds, by the name of the Request.
	holdings map[string]holding
}

func (c *Client) Open(s Settings, _ *Nothing) error {
	locker, err := redlock.Open(s.URLs, c.options(s)...)
	c.lockers = singleLocker{locker}
	return err
}

func (c *Client) options(s Settings) []redlock.Option {
	options := []redlock.Option{redlock.WithObserver(func(_ context.Context, event redlock.Event) {
		if event.Kind == redlock.AcquireEnded && event.Handed {
			c.handOvers.Add(1)
		}
	})}
	if s.MaxTTL > 0 {
		options = append(options, redlock.WithMaxTTL(s.MaxTTL))
	}
	return options
}

func (c *Client) Bootstrap(Nothing, *Nothing) error { return untilAnswered(c.lockers.Bootstrap) }

// HandOvers counts the locks that their previous holder has handed to this client.
func (c *Client) HandOvers(_ Nothing, count *int64) error {
	*count = c.handOvers.Load()
	return nil
}

// holderMeta is the Meta text of the kind Exclusive.
const holderMeta = "host 7, job 42"

func (c *Client) Exclusive(r Request, g *Grant) error { return c.lock(r, g, redlock.Meta(holderMeta)) }

func (c *Client) Fair(r Request, g *Grant) error { return c.lock(r, g, redlock.Fair()) }

func (c *Client) Lease(r Request, g *Grant) error { return c.lock(r, g, redlock.Lease(r.Duration)) }

func (c *Client) Reentrant(r Request, g *Grant) error { return c.lock(r, g, redlock.Reentrant()) }

func (c *Client) Shared(r Request, g *Grant) error {
	return c.takeOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		if r.Wait {
			return c.lockers.For(r.Name).RLock(ctx, r.Name)
		}
		return c.lockers.For(r.Name).TryRLock(ctx, r.Name)
	})
}

// Downgraded takes the exclusive lock, and turns it into a shared one.
func (c *Client) Downgraded(r Request, g *Grant) error {
	if err := c.lock(r, g); err != nil || g.Refused {
		return err
	}
	lock := c.holding(r.Name).(*redlock.Lock)
	err := untilAnswered(lock.Downgrade)
	*g = grantOf(lock)
	return err
}

func (c *Client) Permit(r Request, g *Grant) error {
	semaphore := c.lockers.For(r.Name).Semaphore(r.Name, r.Permits)
	return c.takeOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		if r.Wait {
			return semaphore.Acquire(ctx)
		}
		return semaphore.TryAcquire(ctx)
	})
}

// Set takes the name together with a second one.
func (c *Client) Set(r Request, g *Grant) error {
	return c.takeSet(r, g, c.lockers.Set(r.Name, r.Name+"-second"))
}

func (c *Client) Resume(r Request, g *Grant) error {
	return c.takeOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		return c.lockers.For(r.Name).Resume(ctx, r.Name, r.Value)
	})
}

func (c *Client) Detach(name string, value *string) (err error) {
	*value, err = c.holding(name).(*redlock.Lock).Detach()
	return err
}

func (c *Client) Extend(name string, _ *Nothing) error { return untilAnswered(c.holding(name).Extend) }

func (c *Client) Unlock(name string, _ *Nothing) error {
	err := c.holding(name).Unlock(context.Background())
	if errors.Is(err, redlock.ErrNoQuorum) {
		return nil // The Locker repeats the release, and the next holder shows that it has arrived.
	}
	return err
}

func (c *Client) lock(r Request, g *Grant, options ...redlock.LockOption) error {
	return c.takeOne(r, g, func(ctx context.Context) (*redlock.Lock, error) {
		if r.Wait {
			return c.lockers.For(r.Name).Lock(ctx, r.Name, options...)
		}
		return c.lockers.For(r.Name).TryLock(ctx, r.Name, options...)
	})
}

func (c *Client) takeOne(r Request, g *Grant, acquire func(context.Context) (*redlock.Lock, error)) error {
	return c.take(r, g, func(ctx context.Context) (holding, Grant, error) {
		lock, err := acquire(ctx)
		if err != nil {
			return nil, Grant{}, err
		}
		return lock, grantOf(lock), nil
	})
}

func (c *Client) takeSet(r Request, g *Grant, set *multilock.Set) error {
	acquire := set.TryLock
	if r.Wait {
		acquire = set.Lock
	}
	return c.take(r, g, func(ctx context.Context) (holding, Grant, error) {
		locks, err := acquire(ctx)
		if err != nil {
			return nil, Grant{}, err
		}
		return heldSet{locks}, grantOf(locks.Locks()[0]), nil
	})
}

// take keeps what acquire returns under the name of the request, and writes the answer to g.
func (c *Client) take(r Request, g *Grant, acquire func(context.Context) (holding, Grant, error)) error {
	var held holding
	err := untilAnswered(func(ctx context.Context) (err error) {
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
	c.holdings[r.Name] = held
	return nil
}

func (c *Client) holding(name string) holding {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.holdings[name]
}

func grantOf(lock *redlock.Lock) Grant {
	return Grant{Value: lock.Value(), Token: lock.Token()}
}

// untilAnswered repeats a call that too few nodes have answered. The releases give a node only 250 ms by default.
func untilAnswered(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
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
