package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/internal/locker/claim"
	"github.com/quorumlock/redlock/internal/locker/event"
	"github.com/quorumlock/redlock/internal/locker/settings"
	"github.com/quorumlock/redlock/internal/nodeapi"
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/internal/protocol"
	"github.com/quorumlock/redlock/internal/test/fakenode"
	"github.com/quorumlock/redlock/quorum"
)

// namedNode has an address, and never replies.
type namedNode string

func (n namedNode) Addr() string                              { return string(n) }
func (namedNode) Send(protocol.Request, func(protocol.Reply)) {}

// fixture is an Engine on the nodes a and b that records its events.
type fixture struct {
	*testing.T
	*Engine
	began time.Time

	mu     sync.Mutex
	events []string
}

// runWithEngine runs test in virtual time, after it has consumed the startup events.
func runWithEngine(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, began: time.Now()}
		s := settings.Defaults()
		s.Resolve()
		s.Events.Observer = f.observe
		config := Config{
			Settings:           s,
			NewNodeError:       func(addr string, err error) error { return fmt.Errorf("%s %w", addr, err) },
			NewUnreleasedError: func(names []string, err error) error { return fmt.Errorf("%v %w", names, err) },
		}
		ref, err := New(config, 2, func(i int, options nodeapi.Options) nodeapi.Node {
			return fakenode.New([]namedNode{"a", "b"}[i], options)
		})
		if err != nil {
			t.Fatal(err)
		}
		f.Engine = ref.Engine()
		defer f.Close()
		f.assertEvents("[0s node added a <nil> 0s node added b <nil>]")
		test(f)
	})
}

func (f *fixture) observe(_ context.Context, e event.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, fmt.Sprintf("%v %s %s %v", time.Since(f.began), e.Kind, e.Node, e.Err))
}

// assertEvents checks the events since its last call. Each is formatted as "time kind node error".
func (f *fixture) assertEvents(want string) {
	f.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := fmt.Sprint(f.events); got != want {
		f.Errorf("got the events %s, want %s", got, want)
	}
	f.events = nil
}

// Only locks above the MaxTTL are reported, and Close flushes the pending report. An event reads "time kind node
// error", and this error reads "[locks] node reason".
func TestAbandonedReleasesAreReportedOnceASecondForEachNode(t *testing.T) {
	runWithEngine(t, func(f *fixture) {
		abandon := func(i int, name string, ttl time.Duration, reason string) {
			f.onReleaseAbandoned(i, protocol.Request{Key: name, TTL: ttl}, errors.New(reason))
		}
		abandon(0, "short", f.group.MaxTTL(), "full")
		abandon(1, "y", time.Hour, "full")
		time.Sleep(time.Second / 2)
		abandon(1, "x", time.Hour, "denied")
		abandon(1, "y", time.Hour, "denied")
		time.Sleep(time.Second)
		f.assertEvents("[1s release abandoned b [x y] b full]")

		abandon(0, "z", time.Hour, "closed")
		_ = f.Close()
		f.assertEvents("[1.5s release abandoned a [z] a closed 1.5s node removed a <nil> 1.5s node removed b <nil>]")
		if f.abandoned.timer.Stop() {
			f.Error("the timer of the report outlives the Locker")
		}
	})
}

// Both releases failed on the second node, b. The error reads "[locks] node reason".
func TestUnreleasedErrorHasTheFirstReasonOfEachNode(t *testing.T) {
	runWithEngine(t, func(f *fixture) {
		first, second := errors.New("first"), errors.New("second")
		values := []claim.Unreleased{{Name: "y", ErrByNode: []error{nil, first}}, {Name: "x", ErrByNode: []error{nil, second}}}
		if got := f.unreleasedError(nil, values, nil).Error(); got != "[x y] b first" {
			f.Errorf("the error is %q", got)
		}
	})
}

// Node a goes down, is quarantined, and then votes again. Each event reads "time kind node error".
func TestNodeThatVotesAgainWakesTheWaiters(t *testing.T) {
	runWithEngine(t, func(f *fixture) {
		returned := f.group.Admission.NodeReturned()
		f.onNodeStateChange(0, "a", errors.New("silent"))
		f.onNodeStateChange(0, "a", nodeerror.ErrQuarantine)
		f.onNodeStateChange(0, "a", nil)
		<-returned
		f.assertEvents(fmt.Sprintf("[0s node down a silent 0s node quarantined a %v 0s node up a <nil>]", nodeerror.ErrQuarantine))
	})
}

// The warning is due once, when both of the two nodes are without data at the same time.
func TestFirstQuarantineWarningNeedsAllNodesToBeEmpty(t *testing.T) {
	warnings := warningState{newNodes: map[int]bool{}}
	for step, row := range []struct {
		node  int
		state error
		want  bool
	}{
		{0, nodeerror.ErrDataLost, false},
		{0, nil, false},
		{1, nodeerror.ErrDataLost, false},
		{0, nodeerror.ErrTimeout, false},
		{0, nodeerror.ErrDataLost, true},
		{1, nodeerror.ErrDataLost, false},
	} {
		if got := warnings.recordNodeState(row.node, row.state, 2); got != row.want {
			t.Errorf("step %d: the wait is explained: %t", step, got)
		}
	}
}

func TestShutdownWaitsUntilItsLastCallHasGivenUp(t *testing.T) {
	var calls waitingCalls
	for range 2 {
		calls.add()
		ctx, _ := calls.context()
		calls.add()
		calls.remove()
		if _, isWaiting := calls.context(); !isWaiting || ctx.Err() != nil {
			t.Error("the wait has ended with the first call")
		}
		calls.remove()
		if _, isWaiting := calls.context(); isWaiting || ctx.Err() == nil {
			t.Error("the wait outlasts the last call")
		}
	}
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

func TestEveryOwnedClientIsClosedOnceAndItsErrorReturned(t *testing.T) {
	runWithEngine(t, func(f *fixture) {
		closings := 0
		for _, err := range []error{io.ErrClosedPipe, nil} {
			f.OwnClient(closerFunc(func() error {
				closings++
				return err
			}))
		}
		closeErr := f.Close()
		shutdownErr := f.Shutdown(f.Context())
		if !errors.Is(closeErr, io.ErrClosedPipe) || !errors.Is(shutdownErr, io.ErrClosedPipe) || closings != 2 {
			f.Errorf("Close returns %v and Shutdown %v, after %d closings", closeErr, shutdownErr, closings)
		}
	})
}

func TestCloseStopsIdleChecksPermanently(t *testing.T) {
	runWithEngine(t, func(f *fixture) {
		_ = f.Close()
		f.scheduleIdleCheck()
		if f.idle.timer.Stop() {
			f.Error("the timer keeps the closed Locker in memory")
		}
	})
}

// The nodes have refused the attempt, so no release is owed. But its call is still running.
func TestEngineIsNotIdleUntilItsLastAttemptIsRolledBack(t *testing.T) {
	runWithEngine(t, func(f *fixture) {
		c := f.parts.Claims.New(protocol.Request{Op: protocol.OpAcquire}, new(sync.Mutex))
		f.parts.Claims.Track(c)
		bid := f.parts.Claims.NewBid(c.FirstRequest(), time.Now(), []*claim.Claim{c})
		bid.SendWithKnownVotes([]quorum.Vote{quorum.Refused, quorum.Refused})
		before := f.isIdle()
		bid.RollBack()
		if after := f.isIdle(); before || !after {
			f.Errorf("idle before the rollback: %t, and after it: %t", before, after)
		}
	})
}

// slowWriter takes a tenth of a second for each line.
type slowWriter struct{ lines atomic.Int32 }

func (w *slowWriter) Write(line []byte) (int, error) {
	time.Sleep(100 * time.Millisecond)
	w.lines.Add(1)
	return len(line), nil
}

// An application may exit as soon as either call has returned. Closing emits one event for each of the two nodes.
func TestCloseAndShutdownWaitForASlowObserverAndLogger(t *testing.T) {
	for name, shutDown := range map[string]func(*Engine) error{
		"Close": (*Engine).Close,
		"Shutdown": func(e *Engine) error {
			ended, cancel := context.WithCancel(context.Background())
			cancel()
			return e.Shutdown(ended)
		},
	} {
		runWithEngine(t, func(f *fixture) {
			var observed, logged slowWriter
			events := &f.settings.Events
			events.Logger = slog.New(slog.NewTextHandler(&logged, nil))
			events.LogInBackground()
			events.Observer = func(_ context.Context, e event.Event) {
				_, _ = observed.Write(nil)
				events.Logger.Info(e.Kind)
			}
			err := shutDown(f.Engine)
			if err != nil || observed.lines.Load() != 2 || logged.lines.Load() != 2 {
				f.Errorf("%s returns %v after %d events and %d lines", name, err, observed.lines.Load(), logged.lines.Load())
			}
		})
	}
}
