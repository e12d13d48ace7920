package sim

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/history"
	"github.com/quorumlock/redlock/chaos/nemesis"
)

// planWithFault returns a short plan with a single fault.
func planWithFault(t *testing.T, tier string, kind fault.Kind, atPoint bool) fault.Plan {
	p := mustParsePlan(t, "tier "+tier+"\nnodes 1\nclients 1\nnames 1\nttl 300ms\nmaxttl 300ms\nduration 40ms\ncalm on")
	f := fault.Fault{Kind: kind, By: time.Millisecond}
	if !kind.Instant() {
		f.For = 10 * time.Millisecond
	}
	if atPoint {
		f.On = &fault.Point{Op: fault.Acquire, Vote: 1}
	} else {
		f.Nodes = []int{1}
	}
	return fault.With(p, f)
}

func TestKindWithoutInjectorIsAnError(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		for _, atPoint := range []bool{false, true} {
			r := Run(t, planWithFault(t, tier, "unimplemented", atPoint))
			if !errors.Is(r.Err, nemesis.ErrUnsupported) {
				t.Errorf("tier %s, at a failpoint %v: got error %v, want ErrUnsupported", tier, atPoint, r.Err)
			}
		}
	}
}

// Both tiers must support every node fault at a failpoint, because the generator does not ask which faults they support
// there.
func TestEveryNodeFaultWorksAtFailpoint(t *testing.T) {
	for _, tier := range []string{"sim", "stack"} {
		for _, kind := range Kinds(tier) {
			if kind.OfClient() {
				continue
			}
			t.Run(fmt.Sprint(tier, "/", kind), func(t *testing.T) {
				r := Run(t, planWithFault(t, tier, kind, true))
				injected := countRecords(r.Records, func(r history.Record) bool { return r.Kind == history.Fault })
				if r.Err != nil || injected != 1 {
					t.Errorf("got %d faults and error %v, want 1 fault", injected, r.Err)
				}
			})
		}
	}
}
