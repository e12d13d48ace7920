package redlocktest

import (
	"net"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/redlock/redlocktest/internal/resp"
)

// stream carries one direction of a proxyConn. One goroutine reads chunks from the source into a queue. Another takes
// them from the queue, applies the proxy's faults, and writes them to the destination.
//
// Reading never waits for writing: net.Pipe has no buffer, and a full queue would stall the sender although no test
// asked for that fault. So the queue is unbounded, which is acceptable in tests only.
type stream struct {
	conn                *proxyConn
	source, destination net.Conn
	// toServer is true if the stream carries commands, and false if it carries replies.
	toServer bool
	// queue holds the chunks that have been read and not yet written. It is guarded by proxy.mu.
	queue []chunk
	// writeFailed is true once a write to the destination has failed, after which nothing is queued any more. It is
	// guarded by proxy.mu.
	writeFailed bool
	// queueChanged wakes the writing goroutine when a chunk has been queued. It has a buffer of one.
	queueChanged chan struct{}

	// framer splits the stream into commands or replies for the tap. Only the writing goroutine uses it.
	framer resp.Framer
	// swallowing is true once the tap has swallowed a frame, after which all later data are discarded too. Only the
	// writing goroutine uses it.
	swallowing bool
}

// chunk is the result of one Read: some data, or the end of the stream.
type chunk struct {
	data []byte
	// eof is true if the chunk marks the end of the stream.
	eof bool
	// arrivalTime is the time at which the chunk will have crossed the simulated network.
	arrivalTime time.Time
	// readDuringPause is true if the chunk came from a paused server, so that its delay begins when the pause ends.
	readDuringPause bool
}

const readBufferSize = 16 << 10

// readBuffers recycles the buffers of streams that have ended, since one simulation may open hundreds of streams.
var readBuffers = sync.Pool{New: func() any { return new([readBufferSize]byte) }}

// startStream starts the two goroutines that forward data from source to destination.
func (c *proxyConn) startStream(source, destination net.Conn) {
	toServer := destination == c.server
	s := &stream{
		conn:         c,
		source:       source,
		destination:  destination,
		toServer:     toServer,
		queueChanged: make(chan struct{}, 1),
		framer:       resp.Framer{ReadsCommands: toServer},
	}
	c.proxy.streamGoroutines.Go(s.readLoop)
	c.proxy.streamGoroutines.Go(s.writeLoop)
}

// readLoop queues the data from the source as soon as they arrive, until the source ends.
func (s *stream) readLoop() {
	buf := readBuffers.Get().(*[readBufferSize]byte)
	defer readBuffers.Put(buf)
	for {
		n, err := s.source.Read(buf[:])
		if n > 0 {
			s.enqueue(chunk{data: slices.Clone(buf[:n])})
		}
		if err != nil {
			s.enqueue(chunk{eof: true})
			return
		}
	}
}

// enqueue sets the arrival time of a chunk and queues the chunk. After the delay has been reduced, a chunk may be due
// before an older one, but the queue still delivers them in order.
func (s *stream) enqueue(c chunk) {
	p := s.conn.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	// A cut also drops the end of the stream, because the other side must not learn that its peer has gone.
	dropped := s.dropIfCutLocked()
	if dropped || s.writeFailed {
		return
	}
	c.arrivalTime = time.Now().Add(p.delay)
	c.readDuringPause = !s.toServer && p.resumed != nil
	s.queue = append(s.queue, c)
	select {
	case s.queueChanged <- struct{}{}:
	default:
	}
}

// dequeue waits for the next chunk. It returns false if the connection is closed while the queue is empty.
func (s *stream) dequeue() (chunk, bool) {
	p := s.conn.proxy
	for {
		p.mu.Lock()
		if len(s.queue) > 0 {
			c := s.queue[0]
			s.queue[0] = chunk{} // Clearing the slot lets the data be garbage collected.
			s.queue = s.queue[1:]
			p.mu.Unlock()
			return c, true
		}
		p.mu.Unlock()
		select {
		case <-s.queueChanged:
		case <-s.conn.closed:
			return chunk{}, false
		}
	}
}

// writeLoop transmits the queued chunks until the stream ends. The second stream to end closes the connection.
func (s *stream) writeLoop() {
	for {
		c, ok := s.dequeue()
		if !ok || !s.transmit(c) {
			break
		}
	}
	finished := s.conn.finishedStreams.Add(1)
	if finished == 2 {
		s.conn.close()
	}
}

// transmit applies the delay, the cut and the tap to a chunk, and delivers what is left. It returns false if the
// stream has ended.
func (s *stream) transmit(c chunk) bool {
	if s.swallowing {
		// The end of the stream is swallowed too, except when the client gives up: the server would otherwise keep
		// the connection forever.
		if c.eof && s.toServer {
			s.conn.close()
		}
		return !c.eof
	}
	if !s.awaitArrival(c) {
		return false
	}
	if s.dropIfCut() {
		return true
	}
	if s.conn.proxy.tapEnabled {
		return s.deliverThroughTap(c)
	}
	return s.deliver(c)
}

// deliver writes a chunk to the destination. It returns false if the stream has ended.
func (s *stream) deliver(c chunk) bool {
	// Commands for a paused server wait here, as they would in the socket buffer of a stopped process.
	if s.toServer && !s.awaitResume() {
		return false
	}
	if c.eof {
		s.deliverEOF()
		return false
	}
	if _, err := s.destination.Write(c.data); err != nil {
		// The destination has disconnected. The stream in the opposite direction tells the source.
		s.conn.proxy.mu.Lock()
		defer s.conn.proxy.mu.Unlock()
		s.writeFailed = true
		s.queue = nil
		return false
	}
	return true
}

// awaitArrival sleeps until a chunk has crossed the simulated network. It returns false if the connection is closed
// in the meantime.
func (s *stream) awaitArrival(c chunk) bool {
	arrivalTime := c.arrivalTime
	if c.readDuringPause {
		if !s.awaitResume() {
			return false
		}
		s.conn.proxy.mu.Lock()
		arrivalTime = time.Now().Add(s.conn.proxy.delay)
		s.conn.proxy.mu.Unlock()
	}
	return s.sleep(time.Until(arrivalTime))
}

// sleep waits for the duration. It returns false if the connection is closed in the meantime.
func (s *stream) sleep(duration time.Duration) bool {
	if duration <= 0 {
		return true
	}
	select {
	case <-time.After(duration):
		return true
	case <-s.conn.closed:
		return false
	}
}

// awaitResume waits until the proxy is not paused. It returns false if the connection is closed in the meantime.
func (s *stream) awaitResume() bool {
	p := s.conn.proxy
	for {
		p.mu.Lock()
		resumed := p.resumed
		p.mu.Unlock()
		if resumed == nil {
			return true
		}
		select {
		case <-resumed:
		case <-s.conn.closed:
			return false
		}
	}
}

// dropIfCut reports whether the caller must discard its data because the stream's direction is cut. If so,
// dropIfCut records that the connection has lost data.
func (s *stream) dropIfCut() bool {
	s.conn.proxy.mu.Lock()
	defer s.conn.proxy.mu.Unlock()
	return s.dropIfCutLocked()
}

// dropIfCutLocked is dropIfCut for a caller that holds proxy.mu.
func (s *stream) dropIfCutLocked() bool {
	isCut := s.conn.proxy.cutToClient
	if s.toServer {
		isCut = s.conn.proxy.cutToServer
	}
	if isCut {
		s.conn.lostData.Store(true)
	}
	return isCut
}

// deliverEOF passes the end of the stream on. Of a TCP connection to the server, only the writing half is closed.
// Closing both halves while replies are unread would send a reset, and the server would then drop commands that it
// executes for a client without a proxy.
func (s *stream) deliverEOF() {
	halfCloser, canHalfClose := s.destination.(interface{ CloseWrite() error })
	if s.toServer && canHalfClose {
		_ = halfCloser.CloseWrite()
		return
	}
	_ = s.destination.Close()
}
