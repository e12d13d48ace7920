package keyspace

import "testing"

func TestPlacementKeepsKeysTogether(t *testing.T) {
	for _, c := range []struct {
		a, b      string
		byHashTag bool
	}{
		{"a", "b", false},
		{"{x}a", "b{x}", true},
		{"{x}a", "x", true},
		{"{x}{y}", "{y}{x}", false},
		{"{}{x}a", "{}{x}b", false}, // Only the first braces count, and empty braces are not a hash tag.
	} {
		if got := ByHashTag.KeepsTogether(c.a, c.b); got != c.byHashTag {
			t.Errorf("by hash tag, %q and %q are together: %t", c.a, c.b, got)
		}
		if !OneServer.KeepsTogether(c.a, c.b) || ByProxy.KeepsTogether(c.a, c.b) {
			t.Errorf("%q and %q must be together on one server, and may be apart behind a proxy", c.a, c.b)
		}
	}
}
