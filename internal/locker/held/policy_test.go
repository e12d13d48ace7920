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

	"github.com/quorumlock/redlock/internal/locker/bootclock"
	"github.com/quorumlock/redlock/internal/locker/held"
	"github.com/quorumlock/redlock/internal/opaque"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"
	"github.com/quorumlock/redlock/redlock"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

const (
	ms  = time.Millisecond
	sec = time.Second

	// shortTTL is the longest TTL that does not make a lock long.
	shortTTL = 10 * sec
)

// policy says how the node answers a request, and after what time.
type policy func(node.Request) (node.Reply, time.Duration)

func always(reply node.Reply) policy {
	return func(node.Request) (node.Reply, time.Duration) { return reply, 0 }
}

var (
	grants  = always(node.Reply{Vote: quorum.Granted, Sent: true, Token: 7})
	refuses = always(node.Reply{Vote: quorum.Refused, Sent: true})
	emptied = always(node.Reply{Vote: quorum.Refused, Sent: true, State: protocol.StateBlank})
	fails   = always(node.Reply{Vote: quorum.Unknown, Sent: true, Err: errors.New("busy")})
	down    = always(node.Reply{Vote: quorum.Unknown, Err: errors.New("down")})
)

// after delays the answers of a policy.
func (p policy) after(delay time.Duration) policy {
	return func(req node.Request) (node.Reply, time.Duration) {
		reply, _ := p(req)
		return reply, delay
	}
}

// exceptFor answers the requests that match by another policy.
func (p policy) exceptFor(matches func(node.Request) bool, other policy) policy {
	return func(req node.Request) (node.Reply, time.Duration) {
		if matches(req) {
			return other(req)
		}
		return p(req)
	}
}

func isCheck(req node.Request) bool   { return req.Op == node.Extend && protocol.ExtendOf(&req).Check }
func isRenewal(req node.Request) bool { return req.Op == node.Extend && !isCheck(req) }
func isLong(req node.Request) bool    { return isRenewal(req) && req.TTL > shortTTL }
func isShort(req node.Request) bool   { return isRenewal(req) && req.TTL <= shortTTL }
func isResume(req node.Request) bool  { return req.Op == node.Resume }
func isRelease(req node.Request) bool { return req.Op == node.Release }

// sentRequest is a request with its time since the start of the test.
type sentRequest struct {
	node.Request
	at time.Duration
}

// fixture is a Locker and its only node, which answers by a policy. There is no allowance for drift but the fixed 2 ms.
type fixture struct {
	*testing.T
	locker *redlock.Locker
	table  *held.Table
	began  time.Time
	// log may be read once the bubble is idle.
	log strings.Builder

	mu     sync.Mutex
	policy policy
	// suspended is how long the machine of the Locker has been suspended.
	suspended time.Duration
	sent      []sentRequest
	events    []redlock.Event
	// kept keeps the garbage collector from ending a lock.
	kept []*redlock.Lock
}

// play runs test as a subtest in a bubble. When the Locker has been closed, nothing may be left in it.
func play(t *testing.T, title string, test func(f *fixture), opts ...redlock.Option) {
	t.Run(title, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{T: t, began: time.Now(), policy: grants}
			logger := slog.New(slog.NewTextHandler(&f.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			defaults := []redlock.Option{
				redlock.WithMaxTTL(time.Hour), redlock.WithDrift(0), redlock.WithObserver(f.observe), redlock.WithLogger(logger),
				redlock.WithRetry(func(int) time.Duration { return sec }),
			}
			var err error
			f.locker, err = redlock.NewNodes([]node.Node{f}, append(defaults, opts...)...)
			if err != nil {
				t.Fatal(err)
			}
			f.table = partsOf(f.locker).Held
			test(f)
			f.follow(grants)
			_ = f.locker.Close() // The test may have made a release fail.
			f.want("locks and timers after Close", fmt.Sprint(len(f.table.Locks()), f.table.Scheduled()), "0 0")
		})
	})
}

func (f *fixture) Addr() string { return "node" }

func (f *fixture) Send(req node.Request, done func(node.Reply)) {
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

func (f *fixture) Suspended() bootclock.Asleep {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bootclock.Asleep(f.suspended)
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

func (f *fixture) follow(p policy) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.policy = p
}

func (f *fixture) lock(name string, opts ...redlock.LockOption) *redlock.Lock {
	f.Helper()
	k, err := f.locker.TryLock(f.Context(), name, opts...)
	if err != nil {
		f.Fatal(err)
	}
	f.kept = append(f.kept, k)
	return k
}

// sleepUntil waits for a time since the start of the test, and for all that happens then.
func (f *fixture) sleepUntil(at time.Duration) {
	time.Sleep(time.Until(f.began.Add(at)))
	synctest.Wait()
}

// requests returns the requests so far that match.
func (f *fixture) requests(matches func(node.Request) bool) []sentRequest {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.sent), func(r sentRequest) bool { return !matches(r.Request) })
}

// times returns when the requests that match were sent.
func (f *fixture) times(matches func(node.Request) bool) (times []time.Duration) {
	for _, r := range f.requests(matches) {
		times = append(times, r.at)
	}
	return times
}

func (f *fixture) want(what string, got any, want string) {
	f.Helper()
	if text := fmt.Sprint(got); text != want {
		f.Errorf("%s: got %s, want %s", what, text, want)
	}
}

// wantError fails unless the error is of this kind and has the phrase in its text.
func (f *fixture) wantError(got, kind error, phrase string) {
	f.Helper()
	if !errors.Is(got, kind) || !strings.Contains(fmt.Sprint(got), phrase) {
		f.Errorf("got the error %v, want %v with %q", got, kind, phrase)
	}
}

// begin starts a call, and returns the channel that gets its result.
func (f *fixture) begin(call func(context.Context) error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call(f.Context()) }()
	synctest.Wait()
	return result
}

func (f *fixture) endingAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	f.Cleanup(cancel)
	return ctx
}

func lockOf(k *redlock.Lock) *held.Lock { return opaque.Value(k).Lock() }
