package sim

import (
	"testing"
	"time"

	"github.com/quorumlock/redlock/chaos/fault"
	"github.com/quorumlock/redlock/internal/protocol"
)

// A catch-up copies a long lock from one node to another. The check for leftover keys tolerates the owner's key on the
// target node only if the copy was pruned (it has no time left), or if the source node missed the owner's release.
func TestCopiedLockIsToleratedOnlyIfPrunedOrItsReleaseWasLost(t *testing.T) {
	for name, test := range map[string]struct {
		value         string
		left          time.Duration
		isReleaseLost bool
		want          bool
	}{
		"copied after a lost release":  {value: "owner-1", left: time.Hour, isReleaseLost: true, want: true},
		"copied without any fault":     {value: "owner-1", left: time.Hour},
		"another Locker's lock copied": {value: "other-1", left: time.Hour, isReleaseLost: true},
		"pruned":                       {value: "owner-1", want: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(fault.Plan{Nodes: 2, TTL: time.Second})
			n := newNetwork(w)
			owner := w.newProcess(1)
			for _, m := range n.masters {
				n.links = append(n.links, &link{network: n, process: owner, master: m, boot: m.boot, lockerID: "owner"})
			}
			source := n.links[0]
			target := n.links[1]
			source.mayLeaveKeys = test.isReleaseLost
			target.master.recordCopy(protocol.LongLock{Entry: protocol.Entry{Value: test.value}, Left: test.left})
			if got := target.toleratesLeftovers(n.links); got != test.want {
				t.Errorf("toleratesLeftovers on the target node: got %v, want %v", got, test.want)
			}
		})
	}
}
