package transport

import "testing"

// The timer that the acquire has set fires during the new handshake, which says nothing about the release.
func TestUnlockWaitsForTheSecondWriteOfItsRelease(t *testing.T) {
	t.Parallel()
	simulated(t, func(s *subject) {
		s.do("acquire k mine -> granted")
		s.do("sleep 95ms")
		s.do("reset")
		s.do("writes 4ms")
		s.do("unlock k mine")
		s.do("GET k -> nil")
	})
}
