package cluster

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/quorumlock/redlock/redlocktest/internal/ports"
)

// These are positions in a message of the cluster bus. Each message begins with a signature and its total length. The
// first one of a connection is a PING or MEET, whose header also has the ID of its sender.
const (
	lengthStart = 4
	lengthEnd   = 8
	senderStart = 40
	senderEnd   = 80
)

// busRelay passes on the bus connections that other members open to one member. It loses whole messages, so that a
// connection can go on after a cut.
type busRelay struct {
	// addr is where the relay listens, and serverAddr where the member does.
	addr, serverAddr string
	// isLost reports whether messages between the member and another one are lost at the moment.
	isLost func(otherID string) bool

	// untilClose ends when the relay is closed, which closes its connections and frees its ports.
	untilClose context.Context
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

// startBusRelay reserves both ports, and listens on that of the relay.
func startBusRelay(isLost func(otherID string) bool) (*busRelay, error) {
	r := &busRelay{isLost: isLost}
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
		r.forward(bufio.NewReader(server), peer, peerID)
	})
	r.forward(fromPeer, server, peerID)
}

// forward copies the messages that are not lost, until reading or writing fails.
func (r *busRelay) forward(source *bufio.Reader, destination io.Writer, peerID string) {
	for {
		header, err := source.Peek(lengthEnd)
		if err != nil {
			return
		}
		length := int64(binary.BigEndian.Uint32(header[lengthStart:]))
		if length < lengthEnd {
			return
		}
		sink := destination
		if r.isLost(peerID) {
			sink = io.Discard
		}
		if _, err := io.CopyN(sink, source, length); err != nil {
			return
		}
	}
}
