package chaos

import "testing"

func TestReplayCommandQuotesThePath(t *testing.T) {
	for _, c := range []struct{ format, path, want string }{
		{"", "out/sim-1.plan", "redlock chaos replay out/sim-1.plan"},
		{"", "it's $HOME", `redlock chaos replay 'it'\''s $HOME'`},
		{"", "-out/a", "redlock chaos replay ./-out/a"},
		{"", "a\nb", `redlock chaos replay $'a\012b'`},
		{"chaos.Load(%q, cfg)", "a b", `chaos.Load("a b", cfg)`},
	} {
		found := Found{replayFormat: c.format}
		if got := found.replayCommand(c.path); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
