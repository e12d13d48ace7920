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
}

// A plan that takes longer than patience hangs. So does one that takes longer than grace when it is to end.
var patience, grace = 5 * time.Minute, 20 * time.Second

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
		return crash{err, c.Said.String()}
	}
	return nil
}

func (b *bubble) play(ctx context.Context, _ *testing.T, p fault.Plan) Outcome {
	if err := b.start(); err != nil {
		return Outcome{Err: err}
	}
	c := b.child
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
	switch inTime := hung.Stop(); {
	case err != nil && !inTime:
		return Outcome{Err: crash{fmt.Errorf("it hung, and was ended: %v", b.end()), c.Said.String()}}
	case err != nil:
		return Outcome{Err: crash{fmt.Errorf("%v", b.end()), c.Said.String()}}
	case told.Failed != "":
		told.Err = errors.New(told.Failed)
	}
	return told.Outcome
}
