package goredis

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/wire"
)

// pipelineRunner runs one pipeline at a time in a goroutine of its own, so that the caller can leave at its deadline.
// Without its option ContextTimeoutEnabled, go-redis ignores that deadline, and a connection that was dropped in silence
// could not be replaced in time.
type pipelineRunner struct {
	client redis.UniversalClient
	// untilClosed ends the goroutine.
	untilClosed context.Context
	// isReserved is true from reserve until the pipeline has ended, even if its caller has left.
	isReserved atomic.Bool
	// started lets the first pipeline start the goroutine. All share it, because a new one would have to grow its stack.
	started sync.Once
	serving sync.WaitGroup
	// begin passes the context of each pipeline to the goroutine, and finished passes its error back.
	begin    chan context.Context
	finished chan error

	// The remaining fields hold the current pipeline, because its caller reuses its own memory after a timeout.

	commands [][]any
	results  []wire.Result
	buffer   []*redis.Cmd
}

func newPipelineRunner(untilClosed context.Context, client redis.UniversalClient) *pipelineRunner {
	return &pipelineRunner{
		client:      client,
		untilClosed: untilClosed,
		begin:       make(chan context.Context),
		finished:    make(chan error, 1),
	}
}

// reserve returns false if a pipeline is under way. Otherwise it returns true, and the caller must call run once.
func (r *pipelineRunner) reserve() bool { return r.isReserved.CompareAndSwap(false, true) }

// run is runPooledPipeline, but returns when ctx ends.
func (r *pipelineRunner) run(ctx context.Context, commands [][]any, results []wire.Result) error {
	ctx, cancel := withActiveDeadline(ctx)
	defer cancel()
	r.started.Do(func() { r.serving.Go(r.serve) })
	r.copyCommands(commands)
	select {
	case r.begin <- ctx:
	case <-r.untilClosed.Done():
		r.release()
		return redis.ErrClosed
	}
	select {
	case err := <-r.finished:
		copy(results, r.results)
		r.release()
		return err
	case <-ctx.Done():
		go func() {
			<-r.finished
			r.release()
		}()
		return ctx.Err()
	}
}

func (r *pipelineRunner) copyCommands(commands [][]any) {
	for _, words := range commands {
		r.commands = append(r.commands, slices.Clone(words)) // A hook may keep the words.
		r.results = append(r.results, wire.Result{})
	}
}

// release empties the runner for the next pipeline.
func (r *pipelineRunner) release() {
	r.commands = r.commands[:0]
	r.results = r.results[:0]
	r.buffer = r.buffer[:0]
	r.isReserved.Store(false)
}

// awaitEnd waits for the goroutine, and lets no later pipeline start it. untilClosed must have ended.
func (r *pipelineRunner) awaitEnd() {
	r.started.Do(func() {})
	r.serving.Wait()
}

func (r *pipelineRunner) serve() {
	for {
		select {
		case ctx := <-r.begin:
			r.finished <- runPipeline(ctx, r.client.Pipeline(), r.commands, r.results, &r.buffer)
		case <-r.untilClosed.Done():
			return
		}
	}
}
