package sim

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/test/require"
	"github.com/quorumlock/redlock/redlock"
)

// The library refuses to change the MaxTTL of empty nodes. That fails the run if no fault of the plan loses data.
func TestSetMaxTTLOnEmptyNodes(t *testing.T) {
	for kind, want := range map[fault.Kind]error{fault.Flush: nil, fault.Reset: redlock.ErrConfig} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(planWithFault(t, "sim", kind, false))
			w.fleet = newNetwork(w)
			defer w.shutDown()
			var err error
			w.operator, err = w.newProcess(0).open()
			require.NoError(t, err)
			if err := w.setMaxTTL(t.Context(), fault.Fault{By: time.Second}, 0); !errors.Is(err, want) {
				t.Errorf("in a plan with %s: got %v, want %v", kind, err, want)
			}
		})
	}
}
