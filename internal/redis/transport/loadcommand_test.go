package transport

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// maxEvalsPerWrite consumes the recorded writes and returns the largest number of EVAL commands in any of them.
func (f *nodeFixture) maxEvalsPerWrite() (most int) {
	for _, write := range f.network.writes.drain() {
		most = max(most, strings.Count(strings.ToLower(write.data), "\r\neval\r\n"))
	}
	return most
}

// A batch of 100 resumes on a fresh connection sends the script source only once.
func TestResumesOfABatchShareOneScript(t *testing.T) {
	t.Parallel()
	faults := map[string]string{
		"new connection":    "node",
		"broken connection": "reset",
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			runSimulated(t, func(f *nodeFixture) {
				f = f.newNodeWith40msRoundTrip("")
				f.run("resume warm new old=x -> refused")
				if fault == "node" {
					f = f.newNodeWith40msRoundTrip("")
				} else {
					f.run(fault)
				}
				f.network.writes.drain()
				f.run("100x + resume $new v$i old=x")
				f.run("inspect k")
				f.run("await")
				if most := f.maxEvalsPerWrite(); most != 1 {
					f.t.Errorf("one write has %d scripts, want 1", most)
				}
			})
		})
	}
}

// An application may exit as soon as its handoff is written, so one write must be enough, even if the ACL rejects an
// earlier request of the batch that uses the same script.
func TestHandoffAfterForbiddenHandoffNeedsNoRetry(t *testing.T) {
	t.Parallel()
	f := newRealFixture(t)
	f.run("ACL SETUSER locks on >secret ~lock:* ~redlock:* &* +@all")
	f = f.newNode("user=locks password=secret")
	f.run("acquire lock:k mine -> granted")
	f.network.writes.drain()
	f.run("+ handoff forbidden mine")
	f.run("handoff lock:k mine -> granted")
	require.Equal(t, "writes", len(f.network.writes.drain()), 1)
}
