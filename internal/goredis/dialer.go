package goredis

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/driver"
)

// maxLateConnAge is how long the connection of a late dial waits for a request. It exceeds the pause between two probes.
const maxLateConnAge = 5 * time.Second

// dialer calls the Dialer of the program's client.
//
// A request waits for a dial only briefly, so that a host that is down delays nobody. But a DNS lookup, a proxy or a
// Sentinel may need longer. So one late dial goes on for as long as the program's options allow, and its connection
// goes to a later request. That request also starts a dial of its own, because a dial to a host that was down notices
// the host's return only after seconds. With TLS, that dial avoids the server which the late dial has reached: a busy
// server would spend its time on handshakes that their clients have given up.
type dialer struct {
	programDial driver.DialFunc
	// untilClosed ends when the client is closed.
	untilClosed context.Context
	// maxWait is how long a request waits for a dial.
	maxWait time.Duration
	// timeout limits a dial.
	timeout time.Duration
	// usesTLS says that a dial includes a TLS handshake.
	usesTLS bool
	// trace follows the dials for requests, if they use TLS.
	trace dialTrace
	// sentinelTimeout is how long go-redis may wait for the reply of a Sentinel.
	sentinelTimeout time.Duration
	// sentinelChange makes go-redis leave a Sentinel that hangs. It is nil unless the client follows a Sentinel.
	sentinelChange *backgroundTask
	// lateDial is nil unless a dial, or its connection, has outlasted its request.
	lateDial atomic.Pointer[lateDial]
	// lateConn hands over the connection of the late dial.
	lateConn chan net.Conn
}

// lateDial is a dial that has outlasted its request.
type lateDial struct {
	// replaced receives a signal when a connection to another server has made the dial needless.
	replaced chan struct{}
	// ended is closed when the dial has failed, or its connection has been taken or closed.
	ended chan struct{}
}

type dialResult struct {
	conn net.Conn
	err  error
}

func newDialer(untilClosed context.Context, options *redis.Options, nodeTimeout time.Duration) *dialer {
	maxWait := 2 * nodeTimeout // A dial with TLS takes three round trips, and a node timeout allows for two.
	// go-redis stores "no limit" as a DialTimeout of 0.
	programTimeout := min(cmp.Or(options.DialTimeout, maxSetupTime), maxSetupTime)
	d := &dialer{
		programDial:     options.Dialer,
		untilClosed:     untilClosed,
		maxWait:         maxWait,
		timeout:         max(programTimeout, maxWait),
		usesTLS:         options.TLSConfig != nil,
		lateConn:        make(chan net.Conn),
		sentinelTimeout: max(options.ReadTimeout, 0),
	}
	if options.Addr == failoverClientAddr {
		d.sentinelChange = &backgroundTask{untilClosed: untilClosed, step: func(ctx context.Context) {
			if conn, err := d.dialPastSilentSentinel(ctx, options.Network, options.Addr); err == nil {
				d.offerToNextRequest(conn)
			}
		}}
	}
	return d
}

// dialForRequest returns a connection or an error within maxWait. It takes no context, because the dial may have to
// outlast the request.
func (d *dialer) dialForRequest(network, addr string) (net.Conn, error) {
	select {
	case conn := <-d.lateConn:
		return conn, nil
	default:
	}
	timeout := time.After(d.maxWait)
	if late := d.lateDial.Load(); late != nil && d.usesTLS {
		go d.dialAnotherServer(network, addr)
		select {
		case conn := <-d.lateConn:
			return conn, nil
		case <-timeout:
			return nil, context.DeadlineExceeded
		case <-late.ended:
		}
	}
	ctx, cancel := context.WithCancel(d.untilClosed)
	if d.usesTLS {
		ctx = d.trace.record(ctx)
	}
	finished := make(chan dialResult, 1)
	go func() {
		defer cancel()
		conn, err := d.dial(ctx, network, addr)
		finished <- dialResult{conn: conn, err: err}
	}()
	select {
	case result := <-finished:
		return result.conn, result.err
	case conn := <-d.lateConn:
		go discardDial(finished, cancel)
		return conn, nil
	case <-timeout:
	case <-d.untilClosed.Done():
	}
	// One late dial is enough, and more would pile up while a host is down.
	late := &lateDial{replaced: make(chan struct{}, 1), ended: make(chan struct{})}
	if d.lateDial.CompareAndSwap(nil, late) {
		go d.finishLateDial(late, finished, cancel)
	} else {
		go discardDial(finished, cancel)
	}
	return nil, context.DeadlineExceeded
}

// dialAnotherServer makes a connection for the next request, unless the address leads to the server that the last dial
// has reached. It reports whether it has made one. That connection replaces the late dial.
func (d *dialer) dialAnotherServer(network, addr string) bool {
	if !d.trace.isReported.Load() {
		return false
	}
	late := d.lateDial.Load()
	ctx, cancel := d.trace.avoidLastServer(d.untilClosed)
	defer cancel()
	conn, err := d.dialWithin(ctx, d.maxWait, network, addr)
	if _, hasFailed := conn.(driver.NoConn); hasFailed || err != nil {
		return false
	}
	go func() {
		d.offerToNextRequest(conn)
		late.replace()
	}()
	return true
}

// replace ends the dial. It does nothing for nil.
func (l *lateDial) replace() {
	if l == nil {
		return
	}
	select {
	case l.replaced <- struct{}{}:
	default:
	}
}

func discardDial(finished <-chan dialResult, cancel context.CancelFunc) {
	cancel()
	if result := <-finished; result.err == nil {
		_ = result.conn.Close()
	}
}

// finishLateDial waits for a dial, and offers its connection to the next request.
func (d *dialer) finishLateDial(late *lateDial, finished <-chan dialResult, cancel context.CancelFunc) {
	defer close(late.ended)
	defer d.lateDial.Store(nil)
	select {
	case result := <-finished:
		if result.err == nil {
			d.offerToNextRequest(result.conn)
		}
	case <-late.replaced:
		discardDial(finished, cancel)
	}
}

// offerToNextRequest hands a connection to a request that comes soon, or else closes it.
func (d *dialer) offerToNextRequest(conn net.Conn) {
	select {
	case d.lateConn <- conn:
		return
	case <-time.After(maxLateConnAge):
	case <-d.untilClosed.Done():
	}
	_ = conn.Close()
}

// dial takes as long as the program's options allow. Behind Sentinel, a slow dial may mean that the Sentinel hangs.
func (d *dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.sentinelChange != nil {
		var hasReachedServer atomic.Bool
		if d.usesTLS {
			ctx = withConnectHook(ctx, func() { hasReachedServer.Store(true) })
		}
		overdue := time.AfterFunc(d.maxWait, func() {
			// Otherwise the Sentinel has answered, and a further dial would only cost the slow master a handshake.
			if !hasReachedServer.Load() {
				d.sentinelChange.start()
			}
		})
		defer overdue.Stop()
	}
	return d.dialWithin(ctx, d.timeout, network, addr)
}

func (d *dialer) dialWithin(ctx context.Context, timeout time.Duration, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return d.programDial(ctx, network, addr)
}

// dialPastSilentSentinel reaches the master even if the Sentinel that go-redis has chosen hangs.
//
// go-redis keeps its Sentinel when a dial ends with a context error, and so asks the same one for ever. Without a
// deadline it does give that Sentinel up, but only after eight read time-outs, which are 40 s by default. So the
// first try ends with an error of another kind, after which go-redis drops the Sentinel at once. In the second try
// go-redis asks all Sentinels, and waits for one read time-out of the one that hangs.
//
// Only one such dial may run at a time, or one whose time has run out would drop the Sentinel that another has just
// found. Ordinary dials do not wait for it, because it may hang on an old master while Sentinel names a new one.
func (d *dialer) dialPastSilentSentinel(ctx context.Context, network, addr string) (net.Conn, error) {
	firstTry, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	conn, err := d.programDial(sentinelDroppingContext{Context: firstTry}, network, addr)
	firstTryTimedOut := err != nil && firstTry.Err() != nil && ctx.Err() == nil
	if !firstTryTimedOut {
		return conn, err
	}
	return d.dialWithin(ctx, d.sentinelTimeout+d.timeout, network, addr)
}

var errSentinelSilent = errors.New("the Sentinel has not answered in time")

// sentinelDroppingContext reports the passing of its deadline with an error that go-redis holds against the Sentinel.
type sentinelDroppingContext struct{ context.Context }

func (c sentinelDroppingContext) Err() error {
	err := c.Context.Err()
	if errors.Is(err, context.DeadlineExceeded) {
		return errSentinelSilent
	}
	return err
}
