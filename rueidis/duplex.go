package redlockrueidis

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/node"
)

// duplexConn is a node.DuplexConn: a client of rueidis that has one connection.
//
// The client library writes the pipelines of concurrent DoMulti calls without interleaving, in the order in which they
// enter its queue, and gives each call its own results. It does not report when a pipeline has been queued, so the next
// Exchange starts only after the writeWatcher has seen the pipeline on the socket.
//
// DoMulti is called without a deadline. A deadline could not be extended, and a timed-out pipeline would stay queued on
// a connection that remains open. Instead, a timer discards the setup, which fails all pipelines and closes the socket.
//
// A cancellable context without a deadline also makes the library use background goroutines for I/O from the start.
// In synchronous mode, which it cannot leave during a read, it would not write a second pipeline until the first was
// answered. Unlock waits for that write, so an unresponsive server would delay it by a full timeout.
type duplexConn struct {
	owner *client
	// setup owns the underlying connection. It is nil until the first use.
	setup *setup

	// mu guards the fields below, and the timers of inFlight.
	mu sync.Mutex
	// inFlight has an element for each Exchange in progress, oldest first.
	inFlight []*timeLimit
	// failure is the first error of the connection. Nothing is sent after it.
	failure error
}

// timeLimit is how long a pipeline may take once it no longer waits for earlier ones.
type timeLimit struct {
	duration time.Duration
	// timer is nil while the pipeline waits for earlier ones.
	timer *time.Timer
}

func (c *duplexConn) Do(ctx context.Context, commands [][]any, results []node.Result) error {
	return c.Exchange(ctx, commands, results, func() {})
}

// Exchange implements node.DuplexConn.
func (c *duplexConn) Exchange(ctx context.Context, commands [][]any, results []node.Result, onWritten func()) error {
	if err := c.connectIfNew(ctx); err != nil {
		return err
	}
	limit, err := c.beginPipeline(ctx)
	if err != nil {
		return err
	}
	s := c.setup
	batch := buildBatch(s.client, commands)
	stopWatching := s.writes.watch(batch, onWritten)
	answers := s.client.DoMulti(s.ctx, batch...)
	stopWatching()

	connErr := storeResults(answers, results)
	connErr = c.endPipeline(limit, connErr)
	for i := range results {
		if isConnError(results[i].Err) {
			results[i].Err = connErr // The library may know only that the setup was discarded, and not why.
		}
	}
	return connErr
}

func (c *duplexConn) connectIfNew(ctx context.Context) error {
	if c.setup != nil {
		return nil
	}
	ctx, cancel := withActiveDeadline(ctx)
	defer cancel()
	s, err := c.owner.connect(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setup = s
	return nil
}

// beginPipeline returns the time limit to pass to endPipeline, or the reason why the pipeline must not be sent.
func (c *duplexConn) beginPipeline(ctx context.Context) (*timeLimit, error) {
	deadline, _ := ctx.Deadline()
	limit := &timeLimit{duration: time.Until(deadline)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := ctx.Err(); err != nil {
		c.failLocked(err)
	} else if limit.duration <= 0 {
		c.failLocked(context.DeadlineExceeded)
	}
	if c.failure != nil {
		return nil, c.failure
	}
	c.inFlight = append(c.inFlight, limit)
	c.startOldestTimerLocked()
	return limit, nil
}

// endPipeline starts the timer of the next pipeline. If this pipeline failed, it returns the connection's first error.
func (c *duplexConn) endPipeline(limit *timeLimit, connErr error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit.timer != nil {
		limit.timer.Stop()
	}
	position := slices.Index(c.inFlight, limit)
	c.inFlight = slices.Delete(c.inFlight, position, position+1)
	if connErr != nil {
		c.failLocked(connErr)
		return c.failure
	}
	c.startOldestTimerLocked()
	return nil
}

func (c *duplexConn) startOldestTimerLocked() {
	if len(c.inFlight) == 0 || c.inFlight[0].timer != nil {
		return
	}
	oldest := c.inFlight[0]
	oldest.timer = time.AfterFunc(oldest.duration, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if slices.Contains(c.inFlight, oldest) {
			c.failLocked(context.DeadlineExceeded)
		}
	})
}

// failLocked closes the connection and fails all of its pipelines. Only the first call has an effect.
func (c *duplexConn) failLocked(reason error) {
	if c.failure != nil {
		return
	}
	c.failure = reason
	if c.setup != nil {
		c.setup.discard()
	}
}

// Linger sets whether the connection is closed gracefully instead of being reset. The node enables it while releases
// are in flight.
func (c *duplexConn) Linger(lingers bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.setup != nil {
		c.setup.lingers.Store(lingers)
	}
}

func (c *duplexConn) Close(bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(net.ErrClosed)
}
