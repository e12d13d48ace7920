package cluster

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/quorumlock/redlock/internal/test/ports"
)

// The first message of a bus connection is a PING or MEET. Its header has the ID of the sender at these positions.
const (
	senderStart = 40
	senderEnd   = 80
)

// busRelay forwards the bus connections that other members open to one member.
type busRelay struct {
	// addr is where the relay listens, and serverAddr where the member does.
	addr, serverAddr string
	// isPartitioned reports whether messages between the member and another member are currently dropped.
	isPartitioned func(otherID string) bool

	// untilClose is cancelled when the relay is closed, which closes its connections and frees its ports.
	untilClose context.Context
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

// startBusRelay reserves both ports, and listens on that of the relay.
func startBusRelay(isPartitioned func(otherID string) bool) (*busRelay, error) {
	r := &busRelay{isPartitioned: isPartitioned}
	r.untilClose, r.cancel = context.WithCancel(context.Background())
	if err := r.listen(); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *busRelay) listen() (err error) {
	r.serverAddr, err = r.reservePort()
	if err != nil {
		return err
	}
	r.addr, err = r.reservePort()
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", r.addr)
	if err != nil {
		return err
	}
	r.closeWithRelay(listener)
	r.goroutines.Go(func() { r.acceptLoop(listener) })
	return nil
}

func (r *busRelay) reservePort() (string, error) {
	addr, reservation, err := ports.Reserve()
	if err != nil {
		return "", err
	}
	r.closeWithRelay(reservation)
	return addr, nil
}

func (r *busRelay) closeWithRelay(resource io.Closer) {
	r.goroutines.Go(func() {
		<-r.untilClose.Done()
		_ = resource.Close()
	})
}

// close returns when the relay's ports are free and its goroutines have ended.
func (r *busRelay) close() {
	r.cancel()
	r.goroutines.Wait()
}

func (r *busRelay) acceptLoop(listener net.Listener) {
	for {
		peer, err := listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(5 * time.Millisecond) // The error may be temporary, such as a lack of file descriptors.
		default:
			r.goroutines.Go(func() { r.serve(peer) })
		}
	}
}

// serve relays one connection in both directions, until either side or the relay closes it.
func (r *busRelay) serve(peer net.Conn) {
	ctx, hangUp := context.WithCancel(r.untilClose)
	defer hangUp()
	context.AfterFunc(ctx, func() { _ = peer.Close() })
	fromPeer := bufio.NewReader(peer)
	header, err := fromPeer.Peek(senderEnd)
	if err != nil {
		return
	}
	peerID := string(header[senderStart:senderEnd])
	var dialer net.Dialer
	server, err := dialer.DialContext(ctx, "tcp", r.serverAddr)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	r.goroutines.Go(func() {
		defer hangUp()
		r.forward(ctx, server, peer, peerID)
	})
	r.forward(ctx, fromPeer, server, peerID)
}

// forward copies data until reading or writing fails. If a partition drops data, forward returns when it heals.
//
// The connection must not continue after the gap. A server relies on TCP, and sends no second ping on a connection
// while the first is unanswered. It would therefore consider the other server failed forever.
func (r *busRelay) forward(ctx context.Context, source io.Reader, destination io.Writer, peerID string) {
	buffer := make([]byte, 8<<10)
	for {
		n, err := source.Read(buffer)
		if err != nil {
			return
		}
		if r.isPartitioned(peerID) {
			r.discardUntilMended(ctx, source, peerID)
			return
		}
		if _, err := destination.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// discardUntilMended discards data until the partition heals, source is closed or ctx is cancelled.
func (r *busRelay) discardUntilMended(ctx context.Context, source io.Reader, peerID string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.goroutines.Go(func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, source)
	})
	for ctx.Err() == nil && r.isPartitioned(peerID) {
		time.Sleep(pollInterval)
	}
}
