package benchcmd

import (
	"strings"
	"testing"

	"github.com/quorumlock/redlock/cmd/redlock/internal/connect"
)

func TestNodesThatFailTogetherCountAsOneFailure(t *testing.T) {
	flags := connect.Flags{Nodes: []string{"redis+cluster://a:1?voters=5"}}
	// Each word describes one voter: its cluster, its master, and that master's setting for full coverage.
	for voters, want := range map[string]int{
		"x/a/no x/b/no x/c/no x/d/no x/e/no":      2,
		"x/a/yes x/b/yes x/c/yes x/d/yes x/e/yes": 0,
		"x/a/no x/b/no x/c/no x/d/no x/e/yes":     0,
		"x/a/no x/b/no x/b/no x/c/no x/d/no":      1,
		"x/a/no x/b/no x/c/no x/c/no x/c/no":      0,
		"x/a/yes x/b/yes y/c/no y/d/no y/e/no":    1,
		"// // // // //":                          2,
	} {
		var statuses []nodeStatus
		for i, voter := range strings.Fields(voters) {
			n := flags.AllNodes()[i]
			parts := strings.Split(voter, "/")
			where := placement{clusterID: parts[0], masterID: parts[1], fullCoverage: parts[2]}
			statuses = append(statuses, nodeStatus{Name: n.Name(), node: n, placement: where})
		}
		if got := toleratedFailures(statuses); got != want {
			t.Errorf("%s: %d failures are tolerated, want %d", voters, got, want)
		}
	}
}
