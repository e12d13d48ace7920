package goredis

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
	"github.com/quorumlock/redlock/internal/redis/wire"
)

// encodingBuffers has the memory in which pipelines are encoded. A connection keeps none, because the large batches
// after an outage would leave it with large buffers permanently.
var encodingBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxKeptEncoding limits the buffers that are used again. Usual batches need far less.
const maxKeptEncoding = 256 << 10

func recycleEncoding(buffer *[]byte) {
	if cap(*buffer) <= maxKeptEncoding {
		encodingBuffers.Put(buffer)
	}
}

var (
	errOvertaken = errors.New("a hook retried a pipeline after later pipelines had been written: " +
		"this retry was dropped to preserve command order, and subsequent retries will be sent")
	errHooksReturned = errors.New(
		"a pipeline hook called next after the hook had returned: the pipeline was dropped to preserve command order")
)

// hookChain runs the application's hooks around one pipeline of a dedicatedConn at a time. The pipeline starts on a
// redis.Conn with those hooks, which never dials. The hookChain is the innermost hook of that Conn, and forwards the
// pipeline to the real connection.
//
// A healthy server answers NOSCRIPT to the first use of each script. The command keeps that error, because it may be a hook's
// copy of the transport's command. The pipeline does not return it, because hooks would retry or open a circuit breaker.
type hookChain struct {
	// Pipeliner is the pipeline of programConn.
	redis.Pipeliner
	programConn *redis.Conn
	conn        *dedicatedConn

	// cmds has the commands of the current pipeline. Its memory is reused.
	cmds []*redis.Cmd

	// forwarding is a mutex for the fields below, since a hook may pass a pipeline on from other goroutines. It is held
	// during I/O, so it is a channel: a wait for a sync.Mutex would stop the clock of testing/synctest.
	forwarding chan struct{}
	// ctx has the time limit of the current pipeline. It is nil once the hooks have returned, and nothing is forwarded then.
	ctx context.Context
	// onWritten is the argument of Exchange. It is nil once it has been called, or must not be called any more.
	onWritten func()
	// lastTicket is the ticket with which a part of the current pipeline was last forwarded, or noTicket.
	lastTicket ticket
	// serverErrors has the errors with which the server has answered the current pipeline, by command.
	serverErrors map[redis.Cmder]error
}

func newHookChain(conn *dedicatedConn) *hookChain {
	chain := &hookChain{conn: conn, programConn: conn.owner.newHookedConn(), forwarding: make(chan struct{}, 1)}
	chain.programConn.AddHook(chain)
	chain.Pipeliner = chain.programConn.Pipeline()
	return chain
}

func (h *hookChain) lock()   { h.forwarding <- struct{}{} }
func (h *hookChain) unlock() { <-h.forwarding }

// run is dedicatedConn.Exchange, for a connection that is ready.
func (h *hookChain) run(ctx context.Context, commands [][]any, results []wire.Result, onWritten func()) error {
	if h.conn.owner.hooksSendTwice.Load() {
		onWritten = nil
	}
	h.cmds = h.cmds[:0]
	h.lock()
	h.ctx = ctx
	h.onWritten = onWritten
	h.lastTicket = noTicket
	h.unlock()
	return runPipeline(ctx, h, commands, results, &h.cmds)
}

// Exec runs the pipeline, and restores the server errors that the application's hooks have replaced. If a hook has returned
// while its pipeline is being forwarded, Exec waits for the pipeline, because the caller reuses the commands' memory.
func (h *hookChain) Exec(ctx context.Context) ([]redis.Cmder, error) {
	cmds, err := h.execWithOrWithoutHooks(ctx)
	h.lock()
	defer h.unlock()
	h.ctx = nil
	for cmd, reply := range h.serverErrors {
		// A hook may clear NOSCRIPT to keep it out of traces, but the transport needs it to send the script.
		if cmd.Err() != nil || isUnknownScript(reply) {
			cmd.SetErr(reply)
		}
	}
	h.serverErrors = nil
	return cmds, err
}

func (h *hookChain) execWithOrWithoutHooks(ctx context.Context) ([]redis.Cmder, error) {
	if !driver.SkipsHooks(ctx) {
		return h.Pipeliner.Exec(ctx)
	}
	cmds := slices.Clone(h.Cmds())
	h.Discard()
	return cmds, h.forward(ctx, cmds)
}

// isReusableAfter reports whether the chain may take another pipeline after run has returned err. It may not if a hook
// seems to have given up. That hook may yet pass on the old pipeline, which would be taken for the new one.
func (h *hookChain) isReusableAfter(err error) bool {
	return h.lastTicket != noTicket && nodeerror.ServerReplied(err)
}

func (h *hookChain) close() { _ = h.programConn.Close() }

func (*hookChain) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*hookChain) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h *hookChain) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return h.forward
}

// forward ignores the context that the hooks pass on, because it may have another time limit, or none.
func (h *hookChain) forward(_ context.Context, cmds []redis.Cmder) error {
	if len(cmds) == 0 {
		return nil
	}
	h.lock()
	defer h.unlock()
	if h.ctx == nil {
		return errHooksReturned
	}
	for _, cmd := range cmds {
		delete(h.serverErrors, cmd) // A hook may send a command again.
	}
	err := h.send(h.ctx, cmds)
	if err == nil {
		return nil
	}
	var firstFailure error
	for _, cmd := range cmds {
		commandErr := stripReplayedServerError(cmd.Err())
		if commandErr != nil && nodeerror.ServerReplied(commandErr) {
			h.rememberServerError(cmd, commandErr)
		}
		cmd.SetErr(commandErr)
		if !isUnknownScript(commandErr) {
			firstFailure = cmp.Or(firstFailure, commandErr)
		}
	}
	if isUnknownScript(err) {
		return firstFailure
	}
	return stripReplayedServerError(err)
}

// send does the work of go-redis below the hooks. It returns the error of the socket, or else the first one of a command.
func (h *hookChain) send(ctx context.Context, cmds []redis.Cmder) error {
	if len(cmds) < len(h.cmds) {
		h.onWritten = nil // A hook has split the pipeline, and nothing may come between its parts.
	}
	encoded := encodingBuffers.Get().(*[]byte)
	defer recycleEncoding(encoded)
	var isEncoded bool
	*encoded, isEncoded = resp.AppendCommands((*encoded)[:0], cmds)
	if !isEncoded || !h.conn.stream.isOpen() {
		return h.sendByGoRedis(ctx, cmds)
	}

	limiter := h.conn.owner.options.Limiter
	if limiter != nil {
		if refusal := limiter.Allow(); refusal != nil {
			setErrors(cmds, refusal)
			return refusal
		}
	}
	err := h.sendByStream(ctx, *encoded, cmds)
	if limiter != nil {
		limiter.ReportResult(cmp.Or(err, cmds[0].Err())) // go-redis too reports only the first command.
	}
	for _, cmd := range cmds {
		err = cmp.Or(err, cmd.Err())
	}
	return err
}

// sendByStream sends the encoded commands, and returns the error of the socket.
func (h *hookChain) sendByStream(ctx context.Context, encoded []byte, cmds []redis.Cmder) error {
	own, err := h.drawTicket()
	if err != nil {
		return err
	}
	return h.conn.stream.exchange(ctx, own, encoded, cmds, h.reportWrite)
}

// sendByGoRedis has go-redis send the commands. It opens the stream if a result shows that go-redis has logged in.
func (h *hookChain) sendByGoRedis(ctx context.Context, cmds []redis.Cmder) error {
	own, err := h.drawTicket()
	if err != nil {
		return err
	}
	c := h.conn
	return c.stream.runAlone(own, cmds, func(waited time.Duration) error {
		pipeline := c.session.Pipeline()
		_ = pipeline.BatchProcess(ctx, cmds...) // BatchProcess only queues the commands, so it cannot fail.
		_, err := ExecPipeline(postponedContext{Context: ctx, waited: waited}, pipeline)
		hasSucceeded := func(cmd redis.Cmder) bool { return cmd.Err() == nil }
		// After some failures of the socket, go-redis may leave the commands without an error.
		if nodeerror.ServerReplied(err) && slices.ContainsFunc(cmds, hasSucceeded) {
			c.stream.open(c.client.socket.Load())
		}
		return err
	})
}

// drawTicket returns the ticket for what the hooks have passed on. A hook may split a pipeline, or send it again after an
// error. Nothing may come between those parts, so from then on the node's connections carry one pipeline at a time.
func (h *hookChain) drawTicket() (ticket, error) {
	if h.lastTicket != noTicket {
		h.conn.owner.hooksSendTwice.Store(true)
	}
	own, ok := h.conn.stream.drawTicket(h.lastTicket)
	if !ok {
		return noTicket, errOvertaken
	}
	h.lastTicket = own
	return own, nil
}

func (h *hookChain) reportWrite() {
	if h.onWritten != nil {
		h.onWritten()
		h.onWritten = nil
	}
}

func isUnknownScript(err error) bool { return redis.HasErrorPrefix(err, "NOSCRIPT") }

func (h *hookChain) rememberServerError(cmd redis.Cmder, err error) {
	if h.serverErrors == nil {
		h.serverErrors = make(map[redis.Cmder]error)
	}
	h.serverErrors[cmd] = err
}
