package settings

import "testing"

func TestHugeNodeTimeoutDoesNotOverflow(t *testing.T) {
	s := Defaults()
	s.NodeTimeout = Forever
	if s.Resolve() == nil {
		t.Error("the default TTL passes for more than two node timeouts")
	}
	s = Defaults()
	s.NodeTimeout = Forever
	s.TTL = MaxDuration
	if faults := s.Resolve(); faults != nil || 10*s.NodeTimeout < s.NodeTimeout {
		t.Errorf("with the longest TTL: node timeout %v, faults %v", s.NodeTimeout, faults)
	}
}
