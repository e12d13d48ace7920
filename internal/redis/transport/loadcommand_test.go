package transport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

// mostScriptsInAWrite returns the largest number of EVAL commands that one write has had since the last call.
func (s *subject) mostScriptsInAWrite() (most int) {
	for _, write := range s.wire.writes.drain() {
		most = max(most, strings.Count(strings.ToLower(write.data), "\r\neval\r\n"))
	}
	return most
}

func TestResumesOfABatchShareOneScript(t *testing.T) {
	t.Parallel()
	faults := map[string]string{
		"new connection":    "node",
		"broken connection": "reset",
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(s *subject) {
				s = s.distant("")
				s.do("resume warm new old=x -> refused")
				if fault == "node" {
					s = s.distant("")
				} else {
					s.do(fault)
				}
				s.wire.writes.drain()
				s.do("100x + resume $new v$i old=x")
				s.do("inspect k")
				s.do("await")
				if most := s.mostScriptsInAWrite(); most != 1 {
					s.t.Errorf("one write has %d scripts, want 1", most)
				}
			})
		})
	}
}

// Requests that fail must not make each of the others carry the script.
func TestResumesThatFailDoNotHoldUpARenewal(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s = s.distant("")
		s.do("load extend")
		s.do("acquire k mine ttl=400ms -> granted")
		s.do("HSET other field value")
		s.do("120x + resume other v$i old=x")
		s.do("extend k mine -> granted after=..120ms")
		s.do("await")
		s.do("sleep 2m")
	})
}

// A program may exit as soon as its release is written, so the first write must be enough.
func TestReleaseNeedsNoSecondTryBehindAForbiddenOne(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"pass %s mine", "expire %s mine ttl=1s"} {
		s := process(t)
		s.do("ACL SETUSER locks on >secret ~lock:* ~redlock:* &* +@all")
		s = s.another("user=locks password=secret")
		s.do("acquire lock:k mine -> granted")
		s.wire.writes.drain()
		s.do("+ " + fmt.Sprintf(release, "forbidden"))
		s.do(fmt.Sprintf(release, "lock:k") + " -> granted")
		require.Equal(t, release+": writes", len(s.wire.writes.drain()), 1)
	}
}
