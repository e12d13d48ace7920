package settings

import "testing"

func TestHugeNodeTimeoutDoesNotOverflow(t *testing.T) {
	s := Defaults()
	s.NodeTimeout = Forever
	if s.Resolve() == nil {
		t.Error("Resolve accepted a TTL below two node timeouts")
	}
	s = Defaults()
	s.NodeTimeout = Forever
	s.TTL = MaxDuration
	if problems := s.Resolve(); problems != nil || 10*s.NodeTimeout < s.NodeTimeout {
		t.Errorf("with the longest TTL: node timeout %v, problems %v", s.NodeTimeout, problems)
	}
}
