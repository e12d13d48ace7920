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

// Main has to be called first by the main function of a program that runs the
// suite, of a test by TestMain. Where the program was started again by the
// suite it is the whole program: a client that can be stopped and killed, or,
// outside of go test, a bubble. Otherwise it returns at once.
func Main() {
	procs.ClientMain()
	if parent, ok := child.Is("bubble"); ok {
		asTest(func(t *testing.T) { serve(t, parent) })
	}
}

// asTest makes a test of this process, and exits.
//
// Simulated time is to be had from synctest.Test alone, which wants a *testing.T, as Player.Play
// does. Package testing gives one to a program that go test has not built only through Main,
// MainStart and RunTests, none of which it promises to keep; of these it calls Main preserved "as much
// as possible". If that goes, only this function has to change, and RunInTest works all the same.
func asTest(test func(*testing.T)) {
	os.Args = []string{os.Args[0], "-test.timeout=0"}
	testing.Main(func(_, _ string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "Bubble", F: test}}, nil, nil)
}

// errand is what a bubble is given to play.
type errand struct {
	Tier Tier
	Plan fault.Plan
}

// played is what it tells of that: of an error, the text.
type played struct {
	Outcome
	Failed string
}

// serve plays errands until the parent has no more; one under way is ended early then.
func serve(t *testing.T, parent child.Line) {
	ctx, stop := context.WithCancel(t.Context())
	errands := make(chan errand)
	go func() {
		for e := new(errand); parent.Decode(e) == nil; e = new(errand) {
			errands <- *e
		}
		stop()
		close(errands)
		// A simulation does not heed ctx, and a parent that was killed cannot end it.
		time.Sleep(2 * grace)
		os.Exit(1)
	}()
	for e := range errands {
		told := played{Outcome: players[e.Tier].Play(ctx, t, e.Plan)}
		if told.Err != nil {
			told.Err, told.Failed = nil, told.Err.Error()
		}
		if err := parent.Encode(told); err != nil {
			t.Fatal(err)
		}
	}
}

// bubble plays the plans of a tier in another process, one after the other. If that does not
// live to tell, it is a finding: a library must neither panic nor hang nor leave a goroutine
// behind, whatever happens to its nodes.
type bubble struct {
	tier  Tier
	child *child.Process // nil before the first plan, and after a crash
}

// crash is the Err of such a plan.
type crash struct {
	error
	said string // by the process
	// interrupted says that the process was killed because the run was ended early. It may
	// have hung, or its plan may only have been long.
	interrupted bool
}

var (
	// patience is the time after which a plan is taken to hang.
	patience = 5 * time.Minute
	// grace is how long a plan may go on after the run was ended early.
	grace = 5 * time.Second
)

func (b *bubble) start() (err error) {
	if b.child == nil { // each plan is a world that is garbage soon, and has little use for a second processor
		b.child, err = child.Start("bubble", "GOGC=400", "GOMAXPROCS=1")
	}
	return err
}

// end returns a crash unless the process ends well. One that has played all may not: after a data race, say.
func (b *bubble) end() error {
	c := b.child
	if b.child = nil; c == nil {
		return nil
	}
	if err := c.End(); err != nil {
		return crash{error: err, said: c.Said.String()}
	}
	return nil
}

func (b *bubble) play(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	if err := b.start(); err != nil {
		return Outcome{Err: err}
	}
	c, began := b.child, time.Now()
	hung := time.AfterFunc(patience, func() {
		if c.Process.Signal(syscall.SIGQUIT) == nil { // the Go runtime says where all goroutines are
			time.Sleep(5 * time.Second)
		}
		_ = c.Process.Kill()
	})
	stop := context.AfterFunc(ctx, func() { hung.Reset(grace) })
	var told played
	err := c.Encode(errand{b.tier, p})
	if err == nil {
		defer context.AfterFunc(ctx, func() { _ = c.Input.Close() })()
		err = c.Decode(&told)
	}
	stop()
	inTime := hung.Stop()
	if err == nil {
		if told.Failed != "" {
			told.Err = errors.New(told.Failed)
		}
		return told.Outcome
	}
	exit := b.end()
	failure := crash{said: c.Said.String()}
	switch {
	case inTime:
		failure.error = fmt.Errorf("%v", exit)
	case time.Since(began) < patience:
		failure.error = fmt.Errorf("it went on for %v after the run was ended early, and was killed", grace)
		failure.interrupted = true
	default:
		failure.error = fmt.Errorf("it hung, and was ended: %v", exit)
	}
	return Outcome{Err: failure}
}
