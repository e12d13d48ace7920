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
	"github.com/quorumlock/redlock/internal/nodeerror"
	"github.com/quorumlock/redlock/node"
	"github.com/quorumlock/redlock/quorum"

	_ "github.com/quorumlock/redlock/internal/test/racecrash" // bubbles, and -race
)

// namedNode is a node that is never asked.
type namedNode string

func (n namedNode) Addr() string                      { return string(n) }
func (namedNode) Send(node.Request, func(node.Reply)) {}

// fixture is an Engine on the nodes a and b, with the events after its start.
type fixture struct {
	*testing.T
	*Engine
	began time.Time

	mu     sync.Mutex
	events []string
}

func play(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, began: time.Now()}
		s := settings.Defaults()
		s.Resolve()
		s.Events.Observer = f.observe
		ref := NewWithNodes(Config{
			Settings:           s,
			NewNodeError:       func(addr string, err error) error { return fmt.Errorf("%s %w", addr, err) },
			NewUnreleasedError: func(names []string, err error) error { return fmt.Errorf("%v %w", names, err) },
		}, []node.Node{namedNode("a"), namedNode("b")})
		f.Engine = ref.Engine()
		defer f.Close()
		f.wantEvents("[0s node added a <nil> 0s node added b <nil>]")
		test(f)
	})
}

func (f *fixture) observe(_ context.Context, e event.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, fmt.Sprintf("%v %s %s %v", time.Since(f.began), e.Kind, e.Node, e.Err))
}

// wantEvents checks the events since its last call.
func (f *fixture) wantEvents(want string) {
	f.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := fmt.Sprint(f.events); got != want {
		f.Errorf("got the events %s, want %s", got, want)
	}
	f.events = nil
}

func TestAbandonedReleasesAreReportedOnceASecondForEachNode(t *testing.T) {
	play(t, func(f *fixture) {
		abandon := func(i int, name string, ttl time.Duration, reason string) {
			f.onReleaseAbandoned(i, node.Request{Key: name, TTL: ttl}, errors.New(reason))
		}
		abandon(0, "short", f.group.MaxTTL(), "full")
		abandon(1, "y", time.Hour, "full")
		time.Sleep(time.Second / 2)
		abandon(1, "x", time.Hour, "denied")
		abandon(1, "y", time.Hour, "denied")
		time.Sleep(time.Second)
		f.wantEvents("[1s release abandoned b [x y] b full]")

		abandon(0, "z", time.Hour, "closed")
		_ = f.Close()
		f.wantEvents("[1.5s release abandoned a [z] a closed 1.5s node removed a <nil> 1.5s node removed b <nil>]")
		if f.abandoned.timer.Stop() {
			f.Error("the timer of the report outlives the Locker")
		}
	})
}

func TestUnreleasedErrorHasTheFirstReasonOfEachNode(t *testing.T) {
	play(t, func(f *fixture) {
		first, second := errors.New("first"), errors.New("second")
		values := []claim.Unreleased{{Name: "y", ErrByNode: []error{nil, first}}, {Name: "x", ErrByNode: []error{nil, second}}}
		if got := f.unreleasedError(values, nil).Error(); got != "[x y] b first" {
			f.Errorf("the error is %q", got)
		}
	})
}

func TestNodeThatVotesAgainWakesTheWaiters(t *testing.T) {
	play(t, func(f *fixture) {
		returned := f.group.Admission.NodeReturned()
		f.onNodeStateChange(0, "a", errors.New("silent"))
		f.onNodeStateChange(0, "a", node.ErrQuarantine)
		f.onNodeStateChange(0, "a", nil)
		<-returned
		f.wantEvents(fmt.Sprintf("[0s node down a silent 0s node quarantined a %v 0s node up a <nil>]", node.ErrQuarantine))
	})
}

func TestFirstWaitIsExplainedOnlyIfAllNodesAreNewAtOnce(t *testing.T) {
	warnings := warningState{newNodes: map[int]bool{}}
	for step, row := range []struct {
		node  int
		state error
		want  bool
	}{
		{0, nodeerror.ErrDataLost, false},
		{0, nil, false},
		{1, nodeerror.ErrDataLost, false},
		{0, node.ErrTimeout, false},
		{0, nodeerror.ErrDataLost, true},
		{1, nodeerror.ErrDataLost, false},
	} {
		if got := warnings.recordNodeState(row.node, row.state, 2); got != row.want {
			t.Errorf("step %d: the wait is explained: %t", step, got)
		}
	}
}

func TestShutdownWaitsUntilItsLastCallHasGivenUp(t *testing.T) {
	var state shutdownState
	for range 2 {
		removeFirst := state.addWaitingCall()
		ctx, _ := state.waitContext()
		removeSecond := state.addWaitingCall()
		removeFirst()
		if _, isWaiting := state.waitContext(); !isWaiting || ctx.Err() != nil {
			t.Error("the wait has ended with the first call")
		}
		removeSecond()
		if _, isWaiting := state.waitContext(); isWaiting || ctx.Err() == nil {
			t.Error("the wait outlasts the last call")
		}
	}
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

func TestEveryOwnedClientIsClosedOnceAndItsErrorReturned(t *testing.T) {
	play(t, func(f *fixture) {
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

func TestCloseStopsTheIdleChecksForGood(t *testing.T) {
	play(t, func(f *fixture) {
		if f.idle.timer != nil {
			f.Error("a user's nodes are checked")
		}
		f.scheduleIdleCheck()
		_ = f.Close()
		f.scheduleIdleCheck()
		if f.idle.timer.Stop() {
			f.Error("the timer keeps the closed Locker in memory")
		}
	})
}

// The nodes have refused the attempt, so no release is owed. But its call is still running.
func TestEngineIsNotIdleUntilItsLastAttemptIsRolledBack(t *testing.T) {
	play(t, func(f *fixture) {
		c := f.parts.Claims.New(node.Request{Op: node.Acquire}, new(sync.Mutex))
		f.parts.Claims.Track(c)
		bid := f.parts.Claims.NewBid(c.FirstRequest(), time.Now(), []*claim.Claim{c})
		bid.SendWithKnownVotes([]quorum.Vote{quorum.Refused, quorum.Refused})
		before := f.isIdle()
		bid.RollBack()
		if after := f.isIdle(); before || !after {
			f.Errorf("idle before the roll-back: %t, and after it: %t", before, after)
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

// A program may exit as soon as either call has returned.
func TestCloseAndShutdownWaitForASlowObserverAndLogger(t *testing.T) {
	for name, shutDown := range map[string]func(*Engine) error{
		"Close": (*Engine).Close,
		"Shutdown": func(e *Engine) error {
			ended, cancel := context.WithCancel(context.Background())
			cancel()
			return e.Shutdown(ended)
		},
	} {
		play(t, func(f *fixture) {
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
