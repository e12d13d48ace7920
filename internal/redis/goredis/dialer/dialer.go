// Package dialer opens connections with the Dialer function of the application's go-redis client. It limits how long a
// request waits for a dial, passes the connection of a slow dial to a later request, avoids repeated TLS handshakes with
// a busy server, and makes go-redis leave an unresponsive Sentinel.
package dialer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/redlock/internal/redis/driver"
	"github.com/quorumlock/redlock/internal/redis/goredis/background"
	"github.com/quorumlock/redlock/internal/redis/goredis/neweroptions"
	"github.com/quorumlock/redlock/internal/redis/goredis/userclient"
)

// maxLateConnAge is how long the connection of a late dial waits for a request. It exceeds the pause between two probes.
const maxLateConnAge = 5 * time.Second

// Dialer calls the Dialer of the application's client.
//
// A request waits for a dial only briefly, so that a host that is down delays nobody. But a DNS lookup, a proxy or a
// Sentinel may need longer. So one late dial continues for as long as the application's options allow, and its
// connection goes to a later request. That request also starts a dial of its own, because a dial to a host that was
// down notices the host's return only after seconds.
//
// With TLS, that dial yields if it leads to the server that a late dial has reached: it ends before its handshake. A
// busy server would otherwise spend its time on handshakes that their clients have given up. For the same reason a dial
// that has reached another server continues, so there may be one late dial for each server.
//
// When a lock is about to expire, one dial does not yield. Behind a proxy, the same IP address and port may lead to a
// successor by then.
type Dialer struct {
	programDial driver.DialFunc
	// untilClosed ends when the client is closed.
	untilClosed context.Context
	// maxWait is how long a request waits for a dial.
	maxWait time.Duration
	// timeout limits a dial.
	timeout time.Duration
	// usesTLS says that a dial includes a TLS handshake.
	usesTLS bool
	// sentinelTimeout is how long go-redis may wait for the reply of a Sentinel.
	sentinelTimeout time.Duration
	// sentinelChange makes go-redis leave a Sentinel that hangs. It is nil unless the client follows a Sentinel.
	sentinelChange *background.Task
	// lateDials are the dials that have outlasted their requests.
	lateDials lateDials
	// offers hands over a late dial that has finished. The receiver calls accept.
	offers chan *pendingDial
	// trace is used only with TLS.
	trace dialTrace
	// mayRepeatHandshake is set when a lock is about to expire. The dial of the next request then does not yield.
	mayRepeatHandshake atomic.Bool
}

// New returns a Dialer for the options of the application's client. untilClosed ends when the client is closed.
func New(untilClosed context.Context, options *redis.Options, nodeTimeout time.Duration) *Dialer {
	maxWait := 2 * nodeTimeout // A dial with TLS takes three round trips, and a node timeout allows for two.
	// go-redis stores "no limit" as a DialTimeout of 0.
	programTimeout := min(cmp.Or(options.DialTimeout, background.MaxSetupTime), background.MaxSetupTime)
	d := &Dialer{
		programDial:     options.Dialer,
		untilClosed:     untilClosed,
		maxWait:         maxWait,
		timeout:         max(programTimeout, maxWait),
		usesTLS:         options.TLSConfig != nil,
		offers:          make(chan *pendingDial),
		sentinelTimeout: max(options.ReadTimeout, 0),
	}
	if options.Addr == userclient.FailoverAddr {
		d.sentinelChange = &background.Task{UntilClosed: untilClosed, Step: func(ctx context.Context) {
			dial := d.newPendingDial(ctx, avoidance{lateDials: true})
			defer dial.giveUp()
			dial.conn, dial.err = d.DialPastSilentSentinel(dial.whileWanted, options.Network, options.Addr)
			if dial.err == nil {
				d.offerToNextRequest(dial)
			}
		}}
	}
	return d
}

// DialForRequest returns a connection or an error within maxWait. It takes no context, because the dial may have to
// outlast the request.
func (d *Dialer) DialForRequest(network, addr string) (net.Conn, error) {
	timeout := time.After(d.maxWait)
	yields := d.usesTLS && !d.mayRepeatHandshake.Swap(false)
	for {
		select {
		case offered := <-d.offers:
			return d.accept(offered), nil
		default:
		}
		var otherDial *pendingDial
		if yields && !d.trace.isReported.Load() {
			otherDial = d.lateDials.find(func(*pendingDial) bool { return true }) // It may have reached any server.
		}
		if otherDial == nil {
			dial := d.startDial(network, addr, avoidance{lateDials: yields})
			select {
			case <-dial.finished:
			case offered := <-d.offers:
				dial.discard()
				return d.accept(offered), nil
			case <-timeout:
				d.keepAsLateDial(dial)
				return nil, context.DeadlineExceeded
			case <-d.untilClosed.Done():
				dial.discard()
				return nil, context.DeadlineExceeded
			}
			dial.giveUp()
			otherDial = dial.yieldedTo.Load()
			if otherDial == nil || dial.hasConn() {
				return dial.conn, dial.err
			}
		}
		// The request has yielded to the competing dial. It dials again if that dial ends without a connection for it.
		select {
		case offered := <-d.offers:
			return d.accept(offered), nil
		case <-timeout:
			return nil, context.DeadlineExceeded
		case <-otherDial.noLongerLate:
		}
	}
}

// AllowRepeatedHandshake exempts the dial of the next request from yielding to a late dial.
func (d *Dialer) AllowRepeatedHandshake() { d.mayRepeatHandshake.Store(true) }

// DialAnotherServer reports whether a connection waits for the next request. If none does, it makes one, unless the
// address leads to the server that was reached last. A dial that takes longer than maxWait continues in the background
// for a later call.
func (d *Dialer) DialAnotherServer(network, addr string) bool {
	if d.lateDials.find((*pendingDial).hasConn) != nil {
		return true
	}
	lastServer := d.trace.lastServer.Load()
	if lastServer == nil {
		return false
	}
	dial := d.startDial(network, addr, avoidance{lateDials: true, server: *lastServer})
	select {
	case <-dial.finished:
		if !dial.hasConn() {
			dial.discard()
			return false
		}
		return d.keepAsLateDial(dial)
	case <-time.After(d.maxWait):
		d.keepAsLateDial(dial)
		return false
	}
}

// newPendingDial prepares a dial. It avoids servers only with TLS.
func (d *Dialer) newPendingDial(ctx context.Context, avoided avoidance) *pendingDial {
	dial := &pendingDial{began: time.Now(), finished: make(chan struct{}), noLongerLate: make(chan struct{})}
	dial.whileWanted, dial.giveUp = context.WithCancel(ctx)
	if d.usesTLS {
		dial.repeatsHandshake = !avoided.lateDials
		dial.whileWanted = d.trace.follow(dial, &d.lateDials, avoided)
	}
	return dial
}

func (d *Dialer) startDial(network, addr string, avoided avoidance) *pendingDial {
	dial := d.newPendingDial(d.untilClosed, avoided)
	go func() {
		dial.conn, dial.err = d.Dial(dial.whileWanted, network, addr)
		close(dial.finished)
		if dial.hasConn() {
			d.lateDials.giveUpReplacedBy(dial)
		}
	}()
	return dial
}

// keepAsLateDial keeps a dial running for a later request, or else discards it. It reports whether the dial was kept.
func (d *Dialer) keepAsLateDial(dial *pendingDial) bool {
	if !d.lateDials.add(dial) {
		dial.discard()
		return false
	}
	go d.finishLateDial(dial)
	return true
}

// finishLateDial waits for a dial, and offers its connection to the next request.
func (d *Dialer) finishLateDial(dial *pendingDial) {
	defer dial.giveUp()
	select {
	case <-dial.finished:
	case <-dial.whileWanted.Done():
	case <-time.After(d.timeout - time.Since(dial.began)):
		// A Dialer that ignores its context may never return, and other dials must not wait for it forever.
		d.lateDials.remove(dial)
		<-dial.finished
	}
	if dial.whileWanted.Err() != nil {
		dial.discard()
	} else if dial.err == nil && d.offerToNextRequest(dial) {
		return // The request removes this dial. It first ends its own, which would otherwise stop yielding.
	}
	d.lateDials.remove(dial)
}

// offerToNextRequest hands the connection of a dial to a request that comes soon, or else closes it.
func (d *Dialer) offerToNextRequest(dial *pendingDial) (wasTaken bool) {
	select {
	case d.offers <- dial:
		return true
	case <-time.After(maxLateConnAge):
	case <-dial.whileWanted.Done():
	}
	_ = dial.conn.Close()
	return false
}

// accept returns the connection of an offered dial, which is then no longer late.
func (d *Dialer) accept(offered *pendingDial) net.Conn {
	d.lateDials.remove(offered)
	return offered.conn
}

// Dial takes as long as the application's options allow. Behind Sentinel, a slow dial may mean that the Sentinel hangs.
func (d *Dialer) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.sentinelChange != nil {
		var hasReachedServer atomic.Bool
		if d.usesTLS {
			ctx = withConnectHook(ctx, func() { hasReachedServer.Store(true) })
		}
		overdue := time.AfterFunc(d.maxWait, func() {
			// Otherwise the Sentinel has answered, and a further dial would only cost the slow master a handshake.
			if !hasReachedServer.Load() {
				d.sentinelChange.Start()
			}
		})
		defer overdue.Stop()
	}
	conn, err := d.dialWithin(ctx, d.timeout, network, addr)
	if d.sentinelChange != nil && mayHaveKeptUnreachableSentinel(err) {
		d.sentinelChange.Start() // The dial was not overdue if go-redis has remembered the timeout of an earlier one.
	}
	return conn, err
}

func (d *Dialer) dialWithin(ctx context.Context, timeout time.Duration, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return d.programDial(ctx, network, addr)
}

// DialPastSilentSentinel reaches the master even if the Sentinel that go-redis has chosen hangs.
//
// go-redis keeps its Sentinel when a dial ends with a context error, and so asks the same one forever. Without a
// deadline it does give that Sentinel up, but only after eight read timeouts, which are 40 s by default. So the first
// attempt ends with an error of another kind, after which go-redis drops the Sentinel at once. In the second attempt
// go-redis asks all Sentinels, and waits for one read timeout of the one that hangs.
//
// Only one such dial may run at a time, or one whose time has run out would drop the Sentinel that another has just
// found. Ordinary dials do not wait for it, because it may hang on an old master while Sentinel names a new one.
func (d *Dialer) DialPastSilentSentinel(ctx context.Context, network, addr string) (net.Conn, error) {
	firstTry, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	conn, err := d.programDial(sentinelDroppingContext{Context: firstTry}, network, addr)
	firstTryTimedOut := err != nil && firstTry.Err() != nil && ctx.Err() == nil
	if mayHaveKeptUnreachableSentinel(err) && ctx.Err() == nil {
		d.dropSentinel(ctx, network, addr)
	} else if !firstTryTimedOut {
		return conn, err
	}
	return d.dialWithin(ctx, d.sentinelTimeout+d.timeout, network, addr)
}

// mayHaveKeptUnreachableSentinel reports whether a dial has ended with an error after which go-redis keeps a Sentinel whose
// host has vanished. Older versions take the timeout of a dial to it for the end of the caller's context.
func mayHaveKeptUnreachableSentinel(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) && neweroptions.MayKeepUnreachableSentinel()
}

// dropSentinel makes go-redis give up its Sentinel, by a dial whose time has run out before anything is sent.
func (d *Dialer) dropSentinel(ctx context.Context, network, addr string) {
	expired, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	if conn, err := d.programDial(sentinelDroppingContext{Context: expired}, network, addr); err == nil {
		_ = conn.Close()
	}
}

var errSentinelSilent = errors.New("the Sentinel did not respond in time")

// sentinelDroppingContext reports the passing of its deadline with an error that go-redis holds against the Sentinel.
type sentinelDroppingContext struct{ context.Context }

func (c sentinelDroppingContext) Err() error {
	err := c.Context.Err()
	if errors.Is(err, context.DeadlineExceeded) {
		return errSentinelSilent
	}
	return err
}
