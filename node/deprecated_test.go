package node

import "testing"

func TestVouchForAlwaysHasItsDeadline(t *testing.T) {
	for latest, want := range map[uint64]string{0: "0", 17: "17"} {
		if got := VouchFor("identity", 1, latest).Value; got != want {
			t.Errorf("the deadline %d is sent as %q", latest, got)
		}
	}
}
