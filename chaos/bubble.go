package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/internal/child"
	"github.com/quorumlock/redlock/chaos/procs"
)

// Main is the entry point for the suite's child processes. Any program that runs the suite must call it first in main
// or TestMain.
//
// The suite re-executes the current binary to create clients that it can pause and kill, and to execute simulated plans
// for [Run]. In a child process, Main performs that work and exits. Otherwise it returns immediately.
func Main() {
	procs.ClientMain()
	if parent, ok := child.ConnectToParent("bubble"); ok {
		asTest(func(t *testing.T) { servePlans(t, parent) })
	}
}

// asTest runs a function as the only test of this process, and exits.
//
// Only synctest.Test provides simulated time, and it needs a *testing.T. A program that go test has not built can get
// one only from testing.Main, MainStart or RunTests. Go's compatibility promise covers none of these, but testing.Main
// is documented as preserved "as much as possible". If it is removed, only this function has to change, and RunInTest
// is not affected.
func asTest(test func(*testing.T)) {
	os.Args = []string{os.Args[0], "-test.timeout=0"}
	testing.Main(func(_, _ string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "Bubble", F: test}}, nil, nil)
}

// planRequest asks the child of a bubbleProcess to run one plan.
type planRequest struct {
	Tier Tier
	Plan fault.Plan
}

// planReply answers a planRequest. Since gob cannot encode arbitrary errors, ErrorText carries Outcome.Err.
type planReply struct {
	Outcome
	ErrorText string
}

// servePlans runs the plans that the parent sends, until the parent closes the pipe. Closing it also cancels the
// context of the running plan.
func servePlans(t *testing.T, parent child.Conn) {
	ctx, stop := context.WithCancel(t.Context())
	requests := make(chan planRequest)
	go func() {
		for request := new(planRequest); parent.Decode(request) == nil; request = new(planRequest) {
			requests <- *request
		}
		stop()
		close(requests)
		// A simulation ignores ctx and may keep running. The parent may be dead and unable to kill this process, so the
		// process exits by itself.
		time.Sleep(2 * interruptGrace)
		os.Exit(1)
	}()
	for request := range requests {
		reply := planReply{Outcome: players[request.Tier].Play(ctx, t, request.Plan)}
		if reply.Err != nil {
			reply.Err, reply.ErrorText = nil, reply.Err.Error()
		}
		if err := parent.Encode(reply); err != nil {
			t.Fatal(err)
		}
	}
}

// bubbleProcess runs the plans of a tier sequentially, in synctest bubbles in a child process. If the child dies before
// it replies, that is a finding: the library must not panic, hang or leak a goroutine, whatever happens to its nodes.
// The next plan then gets a new child.
type bubbleProcess struct {
	tier Tier
	// child is nil before the first plan and after a crash.
	child *child.Process
}

// crashError is the error of a child process that has died or failed.
type crashError struct {
	error
	// stderr is everything that the process has printed.
	stderr string
	// interrupted is true if the process was killed because the run was cancelled. It may have hung, or its plan may
	// only have been long.
	interrupted bool
}

var (
	// hangTimeout is the time after which a plan is considered to hang.
	hangTimeout = 5 * time.Minute
	// interruptGrace is how long a plan may continue after the run is cancelled.
	interruptGrace = 5 * time.Second
)

// start starts the child process unless it is running.
func (b *bubbleProcess) start() (err error) {
	if b.child == nil {
		// A plan allocates much short-lived memory, and gains little from a second processor.
		b.child, err = child.Start("bubble", "GOGC=400", "GOMAXPROCS=1")
	}
	return err
}

// stop stops the child process, and returns a crashError unless it exits successfully. A child can fail even after it
// has run all plans, for example because of a data race.
func (b *bubbleProcess) stop() error {
	c := b.child
	b.child = nil
	if c == nil {
		return nil
	}
	if err := c.Stop(); err != nil {
		return crashError{error: err, stderr: c.StderrOutput.String()}
	}
	return nil
}

// runPlan sends a plan to the child process and waits for the outcome. It kills a child that takes too long.
func (b *bubbleProcess) runPlan(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	if err := b.start(); err != nil {
		return Outcome{Err: err}
	}
	c, began := b.child, time.Now()
	killTimer := time.AfterFunc(hangTimeout, func() {
		// SIGQUIT makes the Go runtime print the stacks of all goroutines.
		if c.Process.Signal(syscall.SIGQUIT) == nil {
			time.Sleep(5 * time.Second)
		}
		_ = c.Process.Kill()
	})
	timerWasReset := make(chan struct{})
	cancelReset := context.AfterFunc(ctx, func() {
		killTimer.Reset(interruptGrace)
		close(timerWasReset)
	})
	var reply planReply
	err := c.Encode(planRequest{b.tier, p})
	if err == nil {
		defer context.AfterFunc(ctx, func() { _ = c.Input.Close() })()
		err = c.Decode(&reply)
	}
	if !cancelReset() {
		<-timerWasReset // A late reset would restart the stopped timer, and kill a child that has finished its plan.
	}
	inTime := killTimer.Stop()
	if err == nil {
		if reply.ErrorText != "" {
			reply.Err = errors.New(reply.ErrorText)
		}
		return reply.Outcome
	}
	exit := b.stop()
	failure := crashError{stderr: c.StderrOutput.String()}
	switch {
	case inTime:
		failure.error = fmt.Errorf("%v", exit)
	case time.Since(began) < hangTimeout:
		failure.error = fmt.Errorf("killed because it was still running %v after the run was interrupted", interruptGrace)
		failure.interrupted = true
	default:
		failure.error = fmt.Errorf("killed because it hung: %v", exit)
	}
	return Outcome{Err: failure}
}
