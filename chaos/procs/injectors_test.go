package procs

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/chaos/nemesis"
)

// An unknown fault kind is armed on the first acquire request. When Lock triggers it, the callback receives the error.
func TestFailedInjectionAtFailpointIsReported(t *testing.T) {
	nodes, locker := startNodesAndLocker(t, 1)
	f := fault.Fault{Kind: "unimplemented", On: &fault.Point{Op: fault.Acquire, Vote: 1}}
	results := make(chan error, 1)
	disarm := nodes.ArmChecked(f, func(_ int, err error) { results <- err })
	defer disarm()
	if _, err := locker.Lock(t.Context(), "name"); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-results:
		if !errors.Is(err, nemesis.ErrUnsupported) {
			t.Errorf("got error %v, want ErrUnsupported", err)
		}
	case <-time.After(hangTimeout):
		t.Error("the injection was not reported")
	}
}
