package nemesis

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
)

var errInjection = errors.New("injection failed")

// failingTarget fails to inject a Pause, and triggers every failpoint immediately.
type failingTarget struct {
	Injectors
	healed int
}

func newFailingTarget() *failingTarget {
	target := new(failingTarget)
	succeed := func(context.Context, fault.Fault, int) error { return nil }
	fail := func(context.Context, fault.Fault, int) error { return errInjection }
	heal := func(context.Context, fault.Fault, int) error {
		target.healed++
		return nil
	}
	target.Injectors = Injectors{
		fault.Pause: {Begin: fail, End: heal, AtPoint: true},
		fault.Cut:   {Begin: succeed, End: heal},
	}
	return target
}

func (target *failingTarget) Arm(f fault.Fault, hit func(int)) func() {
	return ArmUnchecked(target, f, hit)
}

func (target *failingTarget) ArmChecked(f fault.Fault, hit func(int, error)) func() {
	hit(1, target.Begin(context.Background(), f, 1))
	return func() {}
}

// Run reports failed and unsupported injections. It still heals a failed injection, which may have had a partial
// effect. The target fails to inject a pause, supports a cut only at a fixed time, and does not support a flush.
func TestRunReturnsInjectionErrors(t *testing.T) {
	for _, test := range []struct {
		fault      string
		wantErr    error
		wantHealed int
	}{
		{"0s +1s node 1 cut", nil, 1},
		{"0s +1s node 1 pause", errInjection, 1},
		{"0s +1s node ? pause on acquire after 1", errInjection, 1},
		{"0s +1s node ? cut on acquire after 1", ErrUnsupported, 0},
		{"0s node 1 flush", ErrUnsupported, 0},
		{"0s node ? flush on acquire after 1", ErrUnsupported, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, err := fault.Parse(test.fault)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			target := newFailingTarget()
			err = errors.Join(Run(ctx, target, []fault.Fault{f}, history.NewLog(nil))...)
			if !errors.Is(err, test.wantErr) || target.healed != test.wantHealed {
				t.Errorf("%v: got error %v and %d heals, want %v and %d", f, err, target.healed, test.wantErr, test.wantHealed)
			}
		})
	}
}

// Arm cannot report an error. If the injection fails, the callback is not called and disarm heals the node.
func TestDisarmHealsFailedInjection(t *testing.T) {
	target := newFailingTarget()
	disarm := target.Arm(fault.Fault{Kind: fault.Pause}, func(int) { t.Error("the callback ran although the injection failed") })
	disarm()
	if target.healed != 1 {
		t.Errorf("got %d heals, want 1", target.healed)
	}
}

func TestFaultWithDurationNeedsAnEnd(t *testing.T) {
	table := Injectors{fault.Pause: {}}
	if err := table.End(t.Context(), fault.Fault{Kind: fault.Pause}, 1); err == nil {
		t.Error("End succeeded although the injector has no End action")
	}
}
