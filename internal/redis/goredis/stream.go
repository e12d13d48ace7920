package goredis

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/redis/goredis/resp"
)

// readBufferSize holds the results of a full batch.
const readBufferSize = 8 << 10

var errPanicked = errors.New("an application callback panicked while go-redis was using the connection")

// stream carries pipelines over one socket, and takes the next while earlier ones are unanswered.
//
// go-redis has FDPipelined for that since 9.23, as an experiment. But it does not report when a pipeline has been
// written, which the next pipeline and Unlock wait for. It ignores the deadline of a pipeline that it has taken. And it
// draws its connection from a pool and replaces it by itself, so the server may not be the one that was checked.
//
// A stream has no goroutine. Each pipeline draws a ticket, and its sender writes and then reads when it is that
// ticket's turn. After a failed write nothing more is written, and after a failed read nothing more is written or read.
type stream struct {
	mu          sync.Mutex
	turnChanged sync.Cond
	// lastTicket is the ticket that was drawn last.
	lastTicket    ticket
	writes, reads turns
	// socket and in are nil until go-redis has dialled and logged in.
	socket *pooledSocket
	in     *bufio.Reader
	// buffered is used only during a turn to read.
	buffered resp.BufferParser
}

// ticket is the position of a pipeline in its stream, counted from 1.
type ticket uint64

// noTicket is a ticket that is never drawn.
const noTicket ticket = 0

// turns is the progress of a stream in one direction.
type turns struct {
	// lastEnded is the last ticket whose turn is over.
	lastEnded ticket
	// err is the first failure. Later tickets still get their turns, but must not use the socket.
	err error
}

func newStream() *stream {
	s := new(stream)
	s.turnChanged.L = &s.mu
	return s
}

// open lets later pipelines use the socket, on which go-redis has read all that it has asked for.
func (s *stream) open(socket *pooledSocket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.socket == nil {
		s.socket = socket
		s.in = bufio.NewReaderSize(socket, readBufferSize)
	}
}

// isOpen reports whether exchange may be used.
func (s *stream) isOpen() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.socket != nil
}

// drawTicket returns the ticket for a pipeline, which the caller must pass to exchange, send or runAlone. Unless directlyAfter is
// noTicket, the pipeline must follow the one with that ticket, or ok is false.
func (s *stream) drawTicket(directlyAfter ticket) (drawn ticket, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if directlyAfter != noTicket && directlyAfter != s.lastTicket {
		return noTicket, false
	}
	s.lastTicket++
	return s.lastTicket, true
}

// exchange writes the encoding of the commands, calls onWritten, and reads their results. It returns the error of the
// socket, which it also gives to the commands without a result.
func (s *stream) exchange(ctx context.Context, own ticket, encoded []byte, cmds []redis.Cmder, onWritten func()) error {
	writeErr := s.send(ctx, own, encoded, onWritten)
	return s.receive(ctx, own, writeErr, cmds)
}

// send is the first half of exchange. Even if it fails, the ticket must still take its turn to read.
func (s *stream) send(ctx context.Context, own ticket, encoded []byte, onWritten func()) error {
	_, err := s.awaitTurn(own, &s.writes)
	if err == nil {
		err = s.write(ctx, encoded)
	}
	s.endWriteTurn(err)
	if err == nil {
		onWritten()
	}
	return err
}

// receive is the second half of exchange. writeErr is the result of send.
func (s *stream) receive(ctx context.Context, own ticket, writeErr error, cmds []redis.Cmder) error {
	waited, earlierErr := s.awaitTurn(own, &s.reads)
	err := cmp.Or(earlierErr, writeErr)
	answered := 0
	if err == nil {
		answered, err = s.readResults(ctx, waited, cmds)
	}
	s.endReadTurn(err)
	setErrors(cmds[answered:], err)
	return err
}

// tryReceive is receive for the oldest pipeline in flight, which must consist of one command. It succeeds only if the
// reply arrives in one piece before the deadline. Otherwise it consumes nothing, and the caller must call receive, which
// also reports any failure of the socket.
func (s *stream) tryReceive(cmd *redis.Cmd, deadline time.Time) (received bool) {
	if err := s.socket.SetReadDeadline(deadline); err != nil {
		return false
	}
	s.socket.softDeadline = deadline
	_, err := s.in.Peek(1)
	s.socket.softDeadline = time.Time{}
	if err != nil {
		return false
	}
	value, isComplete := s.buffered.ReadValue(s.in)
	if !isComplete {
		return false
	}
	resp.SetResult(cmd, value)
	s.endReadTurn(nil)
	return true
}

// runAlone lets go-redis use the socket for one pipeline, after all earlier ones and before all later ones. run is told
// how long it has waited. If the stream has failed, run is not called, and the commands get that error.
func (s *stream) runAlone(own ticket, cmds []redis.Cmder, run func(waited time.Duration) error) error {
	// go-redis calls the application's OnConnect function. If that panics and a hook recovers, the turns must end all
	// the same.
	socketErr := errPanicked
	defer func() {
		s.endWriteTurn(socketErr)
		s.endReadTurn(socketErr)
	}()
	waited, err := s.awaitTurn(own, &s.reads)
	if err == nil {
		err = run(waited)
	} else {
		setErrors(cmds, err)
	}
	socketErr = err
	if nodeerror.ServerReplied(err) {
		socketErr = nil
	}
	return err
}

// awaitTurn waits until the turns before own have ended. It returns how long that took, and their first failure.
func (s *stream) awaitTurn(own ticket, direction *turns) (waited time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if direction.lastEnded+1 == own {
		return 0, direction.err
	}
	began := time.Now()
	for direction.lastEnded+1 != own {
		s.turnChanged.Wait()
	}
	return time.Since(began), direction.err
}

func (s *stream) endWriteTurn(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes.lastEnded++
	s.writes.err = cmp.Or(s.writes.err, err)
	s.turnChanged.Broadcast()
}

func (s *stream) endReadTurn(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads.lastEnded++
	s.reads.err = cmp.Or(s.reads.err, err)
	s.writes.err = cmp.Or(s.writes.err, err)
	if err != nil && s.socket != nil {
		// A later pipeline may be blocked in its write. If the socket is closed, none is.
		_ = s.socket.SetWriteDeadline(time.Now())
	}
	s.turnChanged.Broadcast()
}

func (s *stream) write(ctx context.Context, encoded []byte) error {
	deadline, _ := ctx.Deadline()
	// The mutex keeps this deadline from replacing the one with which endReadTurn ends the write.
	s.mu.Lock()
	err := s.writes.err
	if err == nil {
		err = s.socket.SetWriteDeadline(deadline)
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	_, err = s.socket.writeOnly(encoded)
	return err
}

// readResults gives the commands their results, and returns how many have one.
func (s *stream) readResults(ctx context.Context, waited time.Duration, cmds []redis.Cmder) (answered int, err error) {
	deadline, _ := postponedContext{Context: ctx, waited: waited}.Deadline()
	if err := s.socket.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	for i, cmd := range cmds {
		value, err := resp.ReadValue(s.in, 0)
		if err != nil {
			return i, err
		}
		resp.SetResult(cmd.(*redis.Cmd), value)
	}
	return len(cmds), nil
}

// postponedContext is the context of a pipeline that has waited for the results of earlier ones. That time does not count
// against its deadline, because the server has been answering.
type postponedContext struct {
	context.Context
	waited time.Duration
}

func (c postponedContext) Deadline() (time.Time, bool) {
	deadline, hasDeadline := c.Context.Deadline()
	if !hasDeadline {
		return time.Time{}, false
	}
	return deadline.Add(c.waited), true
}

func setErrors(cmds []redis.Cmder, err error) {
	for _, cmd := range cmds {
		cmd.SetErr(err)
	}
}

// isReusable reports whether the socket is open, and all that was written to it has been answered.
func (s *stream) isReusable() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.socket != nil && s.writes.err == nil && s.reads.lastEnded == s.lastTicket && s.in.Buffered() == 0
}
