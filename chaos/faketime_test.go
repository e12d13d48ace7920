package chaos

import (
	"errors"
	"testing"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/test/process"
)

// Without libfaketime, a request for clock jumps must fail with the error that says what to install.
func TestMissingFaketimeIsReported(t *testing.T) {
	installed := process.FaketimeGlob
	t.Cleanup(func() { process.FaketimeGlob = installed })
	process.FaketimeGlob = ""

	const plan = "tier processes\nnodes 1\nclients 1\nnames 1\nttl 1s\nduration 1s\nfault 0s node 1 jump 1s"
	for _, cfg := range []Config{{Tier: Processes, Faults: []fault.Kind{fault.Jump}}, {Tier: Processes, Plan: plan}} {
		if err := cfg.Possible(); !errors.Is(err, process.ErrNoFaketime) {
			t.Errorf("got error %v, want %v", err, process.ErrNoFaketime)
		}
	}
}
