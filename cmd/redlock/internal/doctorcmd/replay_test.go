package doctorcmd

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/require"
)

func TestVersionsThatReplayAsDefaultUser(t *testing.T) {
	for _, test := range []struct {
		server, versions string
		want             bool
	}{
		{"Redis", "7.0.0 7.4.11 8.0.6 8.2.9 8.4.3", true},
		{"Redis", "6.2.16 8.4.4 8.6.0 8.10.1 unknown", false},
		{"Valkey", "7.2.14 8.0.10 8.1.9 9.0.5 9.1.1", true},
		{"Valkey", "7.2.15 8.0.11 8.1.10 9.0.6 9.1.2 9.2.0", false},
	} {
		for version := range strings.FieldsSeq(test.versions) {
			n := &nodeReport{Server: test.server, Version: version}
			require.Equal(t, test.server+" "+version+" with unknown persistence", n.replaysAsDefaultUser(), false)
			n.Persistence.AOF = new(false)
			require.Equal(t, test.server+" "+version+" without an AOF", n.replaysAsDefaultUser(), false)
			n.Persistence.AOF = new(true)
			require.Equal(t, test.server+" "+version, n.replaysAsDefaultUser(), test.want)
		}
	}
}
