// Code generated from ../rueidis/setup.go by "go test -run Same -write". DO NOT EDIT.

package redlockvalkey

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/valkey-io/valkey-go"
)

var (
	errBroken          = errors.New("the connection is broken")
	errProviderPending = errors.New("the client's credentials provider has not returned yet")
)

// maxLateSetupAge is how long the result of a late setup remains usable. It exceeds the interval between two probes.
const maxLateSetupAge = 5 * time.Second

// sentinelRedialPause is the pause before each dial of a Sentinel after NewClient has returned.
const sentinelRedialPause = 200 * time.Millisecond

// sentinelDialMark is a far-future dialer Deadline that distinguishes Sentinel dials from master dials. The address is
// not sufficient, because the client library also dials Sentinels that InitAddress does not list.
var sentinelDialMark = time.Now().AddDate(100, 0, 0)

// setup creates a valkey.Client in a goroutine, because NewClient takes no context.
//
// A DNS lookup or a credentials provider may outlast a request, and would never finish if each request cancelled it.
// The client therefore keeps one such "late setup" running for a later request to take over. A setup that is waiting
// for a server's reply is cancelled with its request, because a new connection detects the server's recovery sooner.
type setup struct {
	owner *client
	// subscribes is true if the client is for a subscription, and false if it is for requests.
	subscribes bool
	// ctx is cancelled when the setup is discarded, which closes its sockets.
	ctx    context.Context
	cancel context.CancelFunc
	// dialing and askingProvider count the dials and AuthCredentialsFn calls in progress.
	dialing, askingProvider atomic.Int32
	// isLate says that the setup has outlasted a request.
	isLate bool
	// writes observes all writes to the master.
	writes writeWatcher
	// lingers makes the connection to the master close gracefully instead of being reset.
	lingers atomic.Bool
	// readErr is the last error of a read from the master, or nil.
	readErr atomic.Pointer[error]
	// lastSentinel is the index in InitAddress of the Sentinel that was dialed last.
	lastSentinel atomic.Int32
	// dialsLeft limits the connections to the master after NewClient has returned. The library connects again by
	// itself when a connection is broken, and the node would not know to which server.
	dialsLeft atomic.Int32

	// finished is closed when the fields below are set.
	finished   chan struct{}
	finishedAt time.Time
	client     valkey.Client
	err        error
}

// startSetup begins to connect. stepTimeout limits each wait for a server.
func (c *client) startSetup(stepTimeout time.Duration, subscribes bool) *setup {
	s := &setup{owner: c, subscribes: subscribes, finished: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())

	o := c.option
	o.DialCtxFn = s.dial
	if o.AuthCredentialsFn != nil {
		o.AuthCredentialsFn = s.askProvider
	}
	o.Sentinel.Dialer.Deadline = sentinelDialMark
	o.Dialer.Timeout = stepTimeout
	if subscribes {
		s.dialsLeft.Store(1)             // With RESP2 a subscription takes a second connection.
		o.Dialer.KeepAlive = stepTimeout // This is how often the library checks that the server answers.
		o.ConnWriteTimeout = stepTimeout
		o.Sentinel.Dialer.Timeout = stepTimeout
	} else {
		o.ConnWriteTimeout = -1 // It would last for the life of the connection, and each request has its own deadline.
		// A Sentinel that hangs must leave time for the others and for the master.
		o.Sentinel.Dialer.Timeout = stepTimeout / 4
	}
	first := c.firstSentinel.Load()
	o.InitAddress = slices.Concat(o.InitAddress[first:], o.InitAddress[:first])
	s.lastSentinel.Store(first)
	go s.run(o, first)
	return s
}

func (s *setup) run(o valkey.ClientOption, firstSentinel int32) {
	stopWatchingClose := context.AfterFunc(s.owner.untilClosed, s.cancel)
	defer stopWatchingClose()
	made, err := valkey.NewClient(o)
	if err == nil {
		s.client = made
		s.owner.firstSentinel.Store(s.lastSentinel.Load())
	} else {
		s.err = translate(err)
		next := (firstSentinel + 1) % int32(max(len(o.InitAddress), 1))
		s.owner.firstSentinel.CompareAndSwap(firstSentinel, next)
	}
	s.finishedAt = time.Now()
	close(s.finished)
}

func (s *setup) isFinished() bool {
	select {
	case <-s.finished:
		return true
	default:
		return false
	}
}

// isInSlowStep reports whether the setup waits for a dial or for the credentials provider, and not for a reply.
func (s *setup) isInSlowStep() bool { return s.dialing.Load() > 0 || s.askingProvider.Load() > 0 }

// dial is the DialCtxFn of the setup's client.
func (s *setup) dial(_ context.Context, addr string, d *net.Dialer, t *tls.Config) (net.Conn, error) {
	c := s.owner
	isSentinel := d.Deadline.Equal(sentinelDialMark)
	appTimeout := c.option.Dialer.Timeout
	if isSentinel {
		if index := slices.Index(c.option.InitAddress, addr); index >= 0 {
			s.lastSentinel.Store(int32(index))
		}
		appTimeout = c.option.Sentinel.Dialer.Timeout
		s.slowSearchForMaster()
	} else if s.isFinished() && s.dialsLeft.Add(-1) < 0 {
		s.stopSearchForMaster()
		return nil, s.whyBroken()
	}
	if err := s.ctx.Err(); err != nil {
		return nil, err
	}

	// The timeout of d comes from the request, which a late setup outlasts, so use the application's if it is longer.
	dialer := *d
	dialer.Timeout = max(d.Timeout, cmp.Or(appTimeout, valkey.DefaultDialTimeout))
	ctx, cancel := context.WithTimeout(s.ctx, dialer.Timeout)
	defer cancel()
	s.dialing.Add(1)
	conn, err := c.dialAsLibrary(ctx, addr, &dialer, t)
	s.dialing.Add(-1)
	if err != nil {
		return nil, err
	}
	if !isSentinel && !s.subscribes {
		conn = resettingConn{replyLimitConn: &replyLimitConn{Conn: conn}, lingers: &s.lingers}
	}
	context.AfterFunc(s.ctx, func() { _ = conn.Close() })
	if isSentinel {
		return conn, nil
	}
	recording := readErrorConn{Conn: conn, readErr: &s.readErr}
	return watchedConn{Conn: recording, watcher: &s.writes}, nil
}

// slowSearchForMaster delays a client that has lost its Sentinel and dials another. While the Sentinels report a
// replica or no server at all, the client library queries them in a growing number of retry loops. The loops are
// serialized, so one pause slows them all. The client stays open, because its connection to the master may be healthy.
func (s *setup) slowSearchForMaster() {
	if !s.isFinished() {
		return
	}
	select {
	case <-time.After(sentinelRedialPause):
	case <-s.ctx.Done():
	}
}

// stopSearchForMaster closes a client behind Sentinel whose dial of a master is refused, as after a failover. The node
// then reconnects. An open client would query all Sentinels in a loop, each time on new connections, and each
// connection that it closes would start one more such loop.
func (s *setup) stopSearchForMaster() {
	if s.owner.target.Failover && s.client != nil {
		go s.client.Close() // Close needs a mutex that the library may hold during this dial.
	}
}

// whyBroken returns the error for a request whose connection has broken while it was idle. The library has dropped the
// socket's error by then, but the node needs it to recognise a server that closes idle connections.
func (s *setup) whyBroken() error {
	if readErr := s.readErr.Load(); readErr != nil {
		return *readErr
	}
	return errBroken
}

// readErrorConn records the errors of its reads.
type readErrorConn struct {
	net.Conn
	readErr *atomic.Pointer[error]
}

func (c readErrorConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	if err != nil {
		c.readErr.Store(new(err))
	}
	return n, err
}

// DialRaw opens a connection on which the library has sent nothing. With it the node recognises a proxy that closes
// connections on the commands that it does not know.
func (c *client) DialRaw(ctx context.Context) (net.Conn, error) {
	if c.target.Failover || c.optionErr != nil {
		return nil, errors.ErrUnsupported
	}
	dialer := c.option.Dialer
	return c.dialAsLibrary(ctx, c.option.InitAddress[0], &dialer, c.option.TLSConfig)
}

// dialAsLibrary dials as the client library would with the application's option.
func (c *client) dialAsLibrary(ctx context.Context, addr string, d *net.Dialer, t *tls.Config) (net.Conn, error) {
	switch o := c.option; {
	case o.DialCtxFn != nil:
		return o.DialCtxFn(ctx, addr, d, t)
	case o.DialFn != nil:
		return o.DialFn(addr, d, t)
	case t != nil:
		return (&tls.Dialer{NetDialer: d, Config: t}).DialContext(ctx, "tcp", addr)
	}
	return d.DialContext(ctx, "tcp", addr)
}

// askProvider is the AuthCredentialsFn of the setup's client. It serializes calls to the application's function.
func (s *setup) askProvider(server valkey.AuthCredentialsContext) (valkey.AuthCredentials, error) {
	s.askingProvider.Add(1)
	defer s.askingProvider.Add(-1)
	select {
	case s.owner.providerTurn <- struct{}{}:
		defer func() { <-s.owner.providerTurn }()
	case <-s.ctx.Done():
		return valkey.AuthCredentials{}, errProviderPending
	}
	credentials, err := s.owner.option.AuthCredentialsFn(server)
	if err != nil {
		// The error is not wrapped, because a timeout or certificate error would be attributed to the node.
		return credentials, fmt.Errorf("the client's credentials provider failed: %v", err)
	}
	return credentials, nil
}

// discard cancels the setup, and closes its client once the setup has finished.
func (s *setup) discard() {
	s.cancel()
	go func() {
		<-s.finished
		if s.client != nil {
			s.client.Close()
		}
	}()
}

// connect returns a setup that has made a connection for requests. ctx must have a deadline.
func (c *client) connect(ctx context.Context) (*setup, error) {
	if err := c.checkUsable(); err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	timeLeft := max(time.Until(deadline), time.Millisecond)
	s := c.takeLateSetup()
	if s == nil {
		s = c.startSetup(timeLeft, false)
	}
	// If a slow step ends during this request, the server gets only a part of the request's time. That does not show
	// that the server hangs, so the setup is kept once more.
	wasInSlowStep := s.isLate && s.isInSlowStep()
	err := s.await(ctx, timeLeft)
	if err == nil {
		return s, s.err
	}
	if wasInSlowStep || s.isInSlowStep() {
		c.keepLateSetup(s)
	} else {
		s.discard()
	}
	return nil, err
}

// await returns nil when the setup has finished, or else the reason why the request gives up.
//
// When the node times out, its error blames the server. A wait for the credentials provider therefore fails slightly
// earlier, or immediately if the provider has already outlasted a request.
func (s *setup) await(ctx context.Context, timeLeft time.Duration) error {
	timeForProvider := timeLeft - timeLeft/16
	if s.isLate {
		timeForProvider = 0
	}
	providerOverdue := time.After(timeForProvider)
	for {
		select {
		case <-s.finished:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-providerOverdue:
			if s.askingProvider.Load() > 0 {
				return errProviderPending
			}
		}
	}
}

// takeLateSetup returns the setup that an earlier request has left, or nil.
//
// A setup that is still dialing is left in place, and the request starts its own. The dial may be to an unreachable
// host, and waiting for its timeout would delay detecting the host's recovery or a new master.
func (c *client) takeLateSetup() *setup {
	s := c.lateSetup.Load()
	if s == nil || s.dialing.Load() > 0 {
		return nil
	}
	if !c.lateSetup.CompareAndSwap(s, nil) {
		return nil // Another request has taken it.
	}
	if s.isFinished() && time.Since(s.finishedAt) > maxLateSetupAge {
		s.discard()
		return nil
	}
	return s
}

// keepLateSetup stores a setup for the next request, or discards it if another setup is already stored.
func (c *client) keepLateSetup(s *setup) {
	s.isLate = true
	if !c.lateSetup.CompareAndSwap(nil, s) {
		s.discard()
	}
	if c.untilClosed.Err() != nil {
		c.discardLateSetup() // Close may have looked for the setup before it was stored.
	}
}

func (c *client) discardLateSetup() {
	if s := c.lateSetup.Swap(nil); s != nil {
		s.discard()
	}
}
