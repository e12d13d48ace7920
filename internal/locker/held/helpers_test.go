package held_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"
)

const (
	ms  = time.Millisecond
	sec = time.Second

	// shortTTL is the longest TTL that does not make a lock long.
	shortTTL = 10 * sec
)

// replyPolicy returns the node's reply to a request, and the delay before that reply.
type replyPolicy func(protocol.Request) (protocol.Reply, time.Duration)

func always(reply protocol.Reply) replyPolicy {
	return func(protocol.Request) (protocol.Reply, time.Duration) { return reply, 0 }
}

var (
	grants    = always(protocol.Reply{Vote: quorum.Granted, Sent: true, Token: 7})
	refuses   = always(protocol.Reply{Vote: quorum.Refused, Sent: true})
	lostData  = always(protocol.Reply{Vote: quorum.Refused, Sent: true, State: protocol.StateBlank})
	failsBusy = always(protocol.Reply{Vote: quorum.Unknown, Sent: true, Err: errors.New("busy")})
	down      = always(protocol.Reply{Vote: quorum.Unknown, Err: errors.New("down")})
)

// after delays the answers of a policy.
func (p replyPolicy) after(delay time.Duration) replyPolicy {
	return func(req protocol.Request) (protocol.Reply, time.Duration) {
		reply, _ := p(req)
		return reply, delay
	}
}

// exceptFor uses the other policy for matching requests.
func (p replyPolicy) exceptFor(matches func(protocol.Request) bool, other replyPolicy) replyPolicy {
	return func(req protocol.Request) (protocol.Reply, time.Duration) {
		if matches(req) {
			return other(req)
		}
		return p(req)
	}
}

func isCheck(req protocol.Request) bool {
	return req.Op == protocol.OpExtend && req.Check
}
func isRenewal(req protocol.Request) bool      { return protocol.IsExtension(req.Op) && !isCheck(req) }
func isLongRenewal(req protocol.Request) bool  { return isRenewal(req) && req.TTL > shortTTL }
func isShortRenewal(req protocol.Request) bool { return isRenewal(req) && req.TTL <= shortTTL }
func isResume(req protocol.Request) bool       { return req.Op == protocol.OpResume }
func isRelease(req protocol.Request) bool      { return req.Op == protocol.OpRelease }

// sentRequest is a request with its time since the start of the test.
type sentRequest struct {
	protocol.Request
	at time.Duration
}

// fixture is a Locker and its only node, which replies according to a policy. The drift allowance is only the fixed
// 2 ms, so a 10 s lock is valid for 9.998 s. Retries are one second apart.
type fixture struct {
	*testing.T
	locker *redlock.Locker
	table  *held.Table
	began  time.Time
	// log may be read once the bubble is idle.
	log strings.Builder

	mu     sync.Mutex
	policy replyPolicy
	// suspended is how long the machine of the Locker has been suspended.
	suspended time.Duration
	sent      []sentRequest
	events    []redlock.Event
	// acquired has the results of mustLock.
	acquired []*redlock.Lock
}

// runWithLocker runs test as a subtest in virtual time. It then closes the Locker, and checks that no locks or timers
// remain.
func runWithLocker(t *testing.T, title string, test func(f *fixture), opts ...redlock.Option) {
	t.Run(title, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{T: t, began: time.Now(), policy: grants}
			logger := slog.New(slog.NewTextHandler(&f.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			defaults := []redlock.Option{
				redlock.WithMaxTTL(time.Hour), redlock.WithDrift(0), redlock.WithObserver(f.observe), redlock.WithLogger(logger),
				redlock.WithRetry(func(int) time.Duration { return sec }), settings.WithSuspensions[redlock.Option](f.suspendedFor),
			}
			only := fakenode.Client(func(options nodeapi.Options) nodeapi.Node {
				options.MaxTTL = shortTTL
				return fakenode.New(f, options)
			})
			var err error
			f.locker, err = redlock.NewClients([]node.Client{only}, append(defaults, opts...)...)
			if err != nil {
				t.Fatal(err)
			}
			f.table = internalsOf(f.locker).Held
			defer f.closeAndRequireNoLeaks()
			test(f)
		})
	})
}

// withoutObserver returns an option that removes the fixture's observer. It is generic because the argument of an option
// has a private type.
func withoutObserver[Option ~func(*Config), Config ~struct{ settings.Locker }]() Option {
	return func(config *Config) {
		changed := struct{ settings.Locker }(*config)
		changed.Events.Observer = nil
		*config = Config(changed)
	}
}

func (f *fixture) closeAndRequireNoLeaks() {
	f.setNodePolicy(grants)
	_ = f.locker.Close() // The test may have made a release fail.
	require.Equal(f, "locks after Close", len(f.table.Locks()), 0)
	require.Equal(f, "timers after Close", f.table.Scheduled(), 0)
}

func (f *fixture) Addr() string { return "node" }

func (f *fixture) Send(req protocol.Request, done func(protocol.Reply)) {
	f.mu.Lock()
	f.sent = append(f.sent, sentRequest{Request: req, at: time.Since(f.began)})
	reply, delay := f.policy(req)
	f.mu.Unlock()
	if delay == 0 {
		done(reply)
	} else {
		time.AfterFunc(delay, func() { done(reply) })
	}
}

func (f *fixture) suspendedFor(time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.suspended
}

func (f *fixture) suspend(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.suspended += d
}

func (f *fixture) observe(_ context.Context, e redlock.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, e)
}

// eventsOf returns the events of one kind so far.
func (f *fixture) eventsOf(kind redlock.EventKind) []redlock.Event {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.events), func(e redlock.Event) bool { return e.Kind != kind })
}

func (f *fixture) setNodePolicy(p replyPolicy) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.policy = p
}

func (f *fixture) mustLock(name string, opts ...redlock.LockOption) *redlock.Lock {
	f.Helper()
	lock, err := f.locker.TryLock(f.Context(), name, opts...)
	if err != nil {
		f.Fatal(err)
	}
	f.acquired = append(f.acquired, lock)
	return lock
}

// sleepUntil sleeps until the given time since the start of the test, and waits until all goroutines are idle.
func (f *fixture) sleepUntil(at time.Duration) {
	time.Sleep(time.Until(f.began.Add(at)))
	synctest.Wait()
}

// requests returns the requests so far that match.
func (f *fixture) requests(matches func(protocol.Request) bool) []sentRequest {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.sent), func(r sentRequest) bool { return !matches(r.Request) })
}

// sendTimes returns when the requests that match were sent.
func (f *fixture) sendTimes(matches func(protocol.Request) bool) (times []time.Duration) {
	for _, r := range f.requests(matches) {
		times = append(times, r.at)
	}
	return times
}

// assertSentAt checks when the matching requests were sent, measured from the start of the test, as in "[0s 1s]".
func (f *fixture) assertSentAt(matches func(protocol.Request) bool, want string) {
	f.Helper()
	if got := fmt.Sprint(f.sendTimes(matches)); got != want {
		f.Errorf("requests were sent at %s, want %s", got, want)
	}
}

// assertErrorIsAndContains checks that got matches kind and that its message contains phrase.
func (f *fixture) assertErrorIsAndContains(got, kind error, phrase string) {
	f.Helper()
	if !errors.Is(got, kind) || !strings.Contains(fmt.Sprint(got), phrase) {
		f.Errorf("got the error %v, want %v with %q", got, kind, phrase)
	}
}

// startCall runs call in a goroutine until it blocks or returns. The channel receives its result.
func (f *fixture) startCall(call func(context.Context) error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call(f.Context()) }()
	synctest.Wait()
	return result
}

func (f *fixture) contextWithTimeout(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	f.Cleanup(cancel)
	return ctx
}

func heldLockOf(lock *redlock.Lock) *held.Lock { return opaque.Value(lock).Lock() }
